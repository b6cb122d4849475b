//! The node's side of a barrier. The node sends its arrival to the origin, which answers with a verdict.

use std::sync::Arc;

use super::runtime;
use crate::api::barrier::{AnswerFn, Arrival, BarrierGate, Verdict, Who};
use crate::protocol::wire::message::ToOrigin;
use crate::util::mutex::Mutex;

/// The pending barrier waits of this process, each with its arrival id.
static WAITING: Mutex<Vec<(u64, AnswerFn)>> = Mutex::new(Vec::new());

/// The gate to the barriers of this node's origin; `None` in a process that is not a node.
pub(crate) fn gate() -> Option<Arc<dyn BarrierGate>> {
    runtime::get().map(|_| Arc::new(Up) as Arc<dyn BarrierGate>)
}

struct Up;

impl BarrierGate for Up {
    fn arrive(&self, _: Who, arrival: Arrival) {
        let Arrival { id, name, members, timeout, answer } = arrival;
        let Some(node) = runtime::get() else { return };
        // Register the callback before sending the arrival, because the answer may come at once.
        WAITING.lock().push((id, answer));
        node.send(&ToOrigin::Arrive { id, name: &name, members, timeout }, &[]);
    }

    fn withdraw(&self, _: &Who, id: u64) {
        if let Some(node) = runtime::get()
            && take(id).is_some()
        {
            node.send(&ToOrigin::Withdraw { id }, &[]);
        }
    }
}

fn take(id: u64) -> Option<AnswerFn> {
    let mut waiting = WAITING.lock();
    let index = waiting.iter().position(|(own, _)| *own == id)?;
    Some(waiting.swap_remove(index).1)
}

pub(super) fn answered(id: u64, verdict: Verdict) {
    // `None` if the arrival was withdrawn.
    if let Some(answer) = take(id) {
        answer(verdict);
    }
}
