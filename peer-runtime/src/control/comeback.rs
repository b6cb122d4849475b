//! Makes the objects of a node again, after this library has restarted that node.
//!
//! A test that restarts a node knows when that happens, and decides what to start there. A test
//! under a nemesis knows neither, and without its objects the node would never run its recovery.
//!
//! Nodes that restart together bring their objects back concurrently, because each may wait for the
//! others. But an object that the test has made after one in another node may need that one, as a
//! member needs the seed that it joins. Only such an object gets a second attempt, so that an error
//! of a recovery is not hidden otherwise.

use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, UNLIMITED};
use peer_node::diag::error::{DetailedKind, Error};

use super::peer::Peer;
use crate::calls::call::Call;
use crate::calls::node_queries;
use crate::calls::object::{self, HeldObject};

/// How long the function that makes an object may take, unless its `hold` had a longer limit.
#[derive(Clone, Copy, Debug)]
pub struct ComebackLimit {
    /// This time counts only while no fault hinders the node.
    pub time: Duration,
    /// Says how to raise the limit.
    pub hint: &'static str,
}

/// Makes the objects that the current process of `peer` lacks, in the order in which they were
/// first made. Stops at the first error. They may depend on the objects of the nodes in `cluster`.
pub async fn bring_back_objects(
    peer: &Peer,
    cluster: &[Peer],
    limit: ComebackLimit,
) -> Result<(), Error> {
    for object in object::objects_of(&peer.handle) {
        if !object.is_due_to_come_back() {
            continue;
        }

        let awaited = missing_predecessors(&object, cluster);
        let mut result = bring_back(&object, limit).await;
        let has_returned_error = result
            .as_ref()
            .is_err_and(|error| *error.unwatched_kind() == DetailedKind::Returned);
        if has_returned_error && !awaited.is_empty() && have_come_back(&awaited, limit).await {
            result = bring_back(&object, limit).await;
        }

        if let Err(error) = result {
            let object = object.describe();
            return Err(error.note(&format!("so {object} did not come back after the restart")));
        }
    }
    Ok(())
}

/// Returns the objects in `cluster` that existed when the test began to make `object`, and that have
/// yet to come back.
fn missing_predecessors(object: &HeldObject, cluster: &[Peer]) -> Vec<Arc<HeldObject>> {
    cluster
        .iter()
        .flat_map(|peer| object::objects_of(&peer.handle))
        .filter(|other| other.precedes(object) && other.is_due_to_come_back())
        .collect()
}

/// Waits for the `objects`, and returns whether they have come back within the limit.
async fn have_come_back(objects: &[Arc<HeldObject>], limit: ComebackLimit) -> bool {
    let all_back = async {
        for object in objects {
            object.wait_for_comeback().await;
        }
    };
    let deadline = Deadline::after_unless_debugging(limit.time);
    io_thread::within(deadline, all_back).await.is_some()
}

async fn bring_back(object: &Arc<HeldObject>, limit: ComebackLimit) -> Result<(), Error> {
    let process = object.handle.current();
    let time = limit.time.max(object.make_timeout());

    let making = Call::making(Arc::clone(object), drop).timeout(UNLIMITED);
    tokio::select! {
        biased;
        made = making => return made,
        () = object.handle.allowances().unhindered_for(time) => {}
    }

    let maker = &object.maker.name;
    let mut error = Error::timeout(format!("call to `{maker}`"), time, "reply")
        .on(process.identity.node())
        .timeout_hint(limit.hint);
    if let Some(place) = node_queries::locate_wait(&process, maker).await {
        error = error.note(&format!("it waits {place}"));
    }
    Err(error.output(process.console.last_lines()))
}
