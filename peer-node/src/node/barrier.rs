//! The node's side of a barrier. The node tells the origin that it has arrived, and the origin
//! answers whether the barrier was passed or has failed.

use std::sync::Arc;

use peer_base::util::mutex::Mutex;

use super::{extension, runtime};
use crate::api::barrier::{
    Barrier, BarrierArrival, BarrierCallback, BarrierGate, BarrierOutcome, BarrierParticipant,
};
use crate::protocol::wire::message::{NO_PAYLOAD, ToOrigin};

/// An arrival at a barrier that the origin has not answered yet.
struct PendingArrival {
    id: u64,
    on_outcome: BarrierCallback,
}

static PENDING_ARRIVALS: Mutex<Vec<PendingArrival>> = Mutex::new(Vec::new());

/// Waits at the barrier `name` until all participants have arrived. In an origin, this function
/// waits for all of the origin's nodes. In a node, it waits for the origin, and for the other nodes
/// in the origin's scope.
///
/// [`Barrier`] describes the participants, the time-out and the errors. A node that is also an
/// origin waits for its own peers with `Peer::barrier`.
///
/// # Errors
/// See [`Barrier`]. In a test executable, the error is `ErrorKind::NoScope` if the scope of the
/// calling thread has ended. The error is `ErrorKind::BadOption` if `name` is empty or longer than
/// 256 bytes.
///
/// ```test_harness
/// use peer::prelude::*;
/// # fn bulk_load(_shard: usize) {}
/// # fn rows() -> u64 { 3_000 }
/// #[remote]
/// async fn load(shard: usize) -> Result<u64, String> {
///     bulk_load(shard);
///     peer::barrier("loaded")
///         .await
///         .map_err(|error| error.to_string())?;
///     Ok(rows()) // of all shards
/// }
///
/// #[peer_test(nodes = 3)]
/// async fn all_see_all_rows(nodes: Nodes) -> peer::Result {
///     let load = |(shard, node): (usize, &Peer)| tokio::spawn(node.call(load, (shard,)));
///     let loads: Vec<_> = nodes.iter().enumerate().map(load).collect();
///     peer::barrier("loaded").await?;
///     for load in loads {
///         assert_eq!(load.await??, Ok(3_000));
///     }
///     Ok(())
/// }
/// ```
pub fn barrier(name: &str) -> Barrier {
    let is_node = runtime::get().is_some();
    let origin_gate = is_node.then(|| Arc::new(OriginBarrierGate) as Arc<dyn BarrierGate>);
    // The gate takes the arrival. In a process that can start peers, the extension may choose the
    // gate of the current scope. A plain server has only the gate to its origin.
    Barrier::new(name, extension::get().barrier_gate(name, origin_gate))
}

/// Forwards the arrivals in this node to its origin.
struct OriginBarrierGate;

impl BarrierGate for OriginBarrierGate {
    fn arrive(&self, _: BarrierParticipant, arrival: BarrierArrival) {
        let Some(node) = runtime::get() else { return };

        // Register the callback before sending the arrival, because the answer may come at once.
        PENDING_ARRIVALS.lock().push(PendingArrival {
            id: arrival.id,
            on_outcome: arrival.on_outcome,
        });

        let message = ToOrigin::Arrive {
            id: arrival.id,
            name: &arrival.name,
            members: arrival.members,
            timeout: arrival.timeout,
        };
        node.send(&message, NO_PAYLOAD);
    }

    fn withdraw(&self, _: &BarrierParticipant, id: u64) {
        let Some(node) = runtime::get() else { return };
        let was_pending = take_callback(id).is_some();
        if was_pending {
            node.send(&ToOrigin::Withdraw { id }, NO_PAYLOAD);
        }
    }
}

/// Removes the arrival `id`. Returns `None` if this node has already stopped waiting for it.
fn take_callback(id: u64) -> Option<BarrierCallback> {
    let mut pending = PENDING_ARRIVALS.lock();
    let index = pending.iter().position(|arrival| arrival.id == id)?;
    Some(pending.swap_remove(index).on_outcome)
}

/// Passes the origin's answer to the code that waits for the arrival `id`.
pub(super) fn deliver_outcome(id: u64, outcome: BarrierOutcome) {
    if let Some(on_outcome) = take_callback(id) {
        on_outcome(outcome);
    }
}
