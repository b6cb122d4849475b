//! The node's side of a barrier. The node tells the origin that it has arrived, and the origin
//! answers whether the barrier was passed or has failed.

use std::sync::Arc;

use peer_base::util::mutex::Mutex;

use super::{extension, runtime};
use crate::api::barrier::{
    Barrier, BarrierArrival, BarrierCallback, BarrierGate, BarrierOutcome, BarrierParticipant,
};
use crate::protocol::wire::message::ToOrigin;

/// The pending barrier waits of this process, each with its arrival id.
static PENDING_ARRIVALS: Mutex<Vec<(u64, BarrierCallback)>> = Mutex::new(Vec::new());

/// Waits at the barrier `name` until all participants have arrived. In an origin, this function
/// waits for all of the origin's nodes. In a node, it waits for the origin, and for the other nodes
/// in the origin's scope.
///
/// [`Barrier`] describes the participants, the time-out and the errors. A node that is also an
/// origin waits for its own peers with `Peer::barrier`.
///
/// # Errors
/// See [`Barrier`]. In a test executable, the error is `is_noscope` if the scope of the calling
/// thread has ended. The error is `is_bad_option` if `name` is empty or longer than 256 bytes.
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
    let origin = runtime::get().map(|_| Arc::new(OriginBarrierGate) as Arc<dyn BarrierGate>);
    Barrier::new(name, extension::get().barrier_gate(name, origin))
}

struct OriginBarrierGate;

impl BarrierGate for OriginBarrierGate {
    fn arrive(&self, _: BarrierParticipant, arrival: BarrierArrival) {
        let BarrierArrival {
            id,
            name,
            members,
            timeout,
            on_outcome: answer,
        } = arrival;
        let Some(node) = runtime::get() else { return };
        // Register the callback before sending the arrival, because the answer may come at once.
        PENDING_ARRIVALS.lock().push((id, answer));
        node.send(
            &ToOrigin::Arrive {
                id,
                name: &name,
                members,
                timeout,
            },
            &[],
        );
    }

    fn withdraw(&self, _: &BarrierParticipant, id: u64) {
        if let Some(node) = runtime::get()
            && take_callback(id).is_some()
        {
            node.send(&ToOrigin::Withdraw { id }, &[]);
        }
    }
}

fn take_callback(id: u64) -> Option<BarrierCallback> {
    let mut waiting = PENDING_ARRIVALS.lock();
    let index = waiting.iter().position(|(own, _)| *own == id)?;
    Some(waiting.swap_remove(index).1)
}

pub(super) fn deliver_outcome(id: u64, verdict: BarrierOutcome) {
    // `take` returns `None` if this node has already stopped waiting at the barrier.
    if let Some(answer) = take_callback(id) {
        answer(verdict);
    }
}
