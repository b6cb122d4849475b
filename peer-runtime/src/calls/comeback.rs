//! Makes the objects of a node again, after this library has restarted that node.
//!
//! A test that restarts a node knows when that happens, and decides what to start there. A test
//! under a nemesis knows neither, and without its objects the node would never run its recovery.

use std::sync::Arc;
use std::time::Duration;

use peer_base::util::timeouts::UNLIMITED;
use peer_node::diag::error::Error;

use super::call::Call;
use super::node_queries;
use super::object::{self, HeldObject};
use crate::state::handle::PeerHandle;

/// How long the function that makes an object may take, unless its `hold` had a longer limit.
#[derive(Clone, Copy, Debug)]
pub struct ComebackLimit {
    /// This time counts only while no fault hinders the node.
    pub time: Duration,
    /// Says how to raise the limit.
    pub hint: &'static str,
}

/// Makes the objects that the current process of `peer` lacks, in the order in which they were
/// first made. Stops at the first error.
pub async fn bring_back_objects(peer: &Arc<PeerHandle>, limit: ComebackLimit) -> Result<(), Error> {
    for object in object::objects_of(peer) {
        if !object.is_due_to_come_back() {
            continue;
        }

        if let Err(error) = bring_back(&object, limit).await {
            let note = format!(
                "so {} did not come back after the restart",
                object.describe()
            );
            return Err(error.note(&note));
        }
    }
    Ok(())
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
