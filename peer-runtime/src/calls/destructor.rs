//! Tells a node to drop one object, and waits for its destructor.

use std::sync::Arc;
use std::time::Duration;

use peer_base::diag::file_lock::TestProcesses;
use peer_base::util::timeouts::{BACKTRACE_TIMEOUT, DESTRUCTOR_TIMEOUT, Deadline};
use peer_base::util::{interrupt, io_thread};
use peer_inspect::Stacks;
use peer_node::protocol::wire::message::{self, ToPeer};
use tokio::sync::oneshot;

use super::node_queries;
use crate::link::pending_calls::{CallName, CallerKind, ReceivedAnswer};
use crate::state::address;
use crate::state::dropped_object::{DroppedObject, ObjectUsage};
use crate::state::incarnation::Incarnation;
use crate::verdicts::call_warning::ObjectProblem;

/// How often a long wait looks whether it still makes sense. No event reports a pause.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Drops `object` in its node. Returns once that has happened or cannot happen soon, or else with
/// the reason why it is overdue. Run it on the I/O thread.
///
/// While `is_hurried` returns true, it does not wait for a call that still uses the object.
pub(super) async fn run(
    object: &DroppedObject,
    is_hurried: impl Fn() -> bool,
) -> Option<ObjectProblem> {
    let process = &object.process;
    let seq = process.link.calls.allocate_seq();
    let answer = (object.usage != ObjectUsage::NotHeld).then(|| register(object, seq));

    // If the send fails, the object has ended with its process.
    let request = ToPeer::DropObject { seq, id: object.id };
    process.link.outbox.send(&message::to_frame(&request));

    let problem = wait(process, seq, answer?, is_hurried).await;
    process.link.calls.stop_waiting(seq);
    problem
}

/// Makes the drop a call in flight, which reports show, and returns the receiver of its answer.
fn register(object: &DroppedObject, seq: u64) -> oneshot::Receiver<ReceivedAnswer> {
    let process = &object.process;
    let name = CallName::of_drop(object.id, object.type_name, object.held_at);
    let no_limit = Deadline::at(None);
    process
        .link
        .calls
        .add(seq, name, CallerKind::Library, no_limit)
}

async fn wait(
    process: &Arc<Incarnation>,
    seq: u64,
    mut answer: oneshot::Receiver<ReceivedAnswer>,
    is_hurried: impl Fn() -> bool,
) -> Option<ObjectProblem> {
    let node = || process.identity.name.to_string();
    let mut deadline = Deadline::after_unless_debugging(DESTRUCTOR_TIMEOUT);
    let mut was_in_use = false;

    loop {
        let user = process.link.calls.waits_for(seq);
        if process.pause.is_paused() || (user.is_some() && is_hurried()) {
            return None;
        }
        // The time of the destructor begins when the object is free.
        if was_in_use && user.is_none() {
            deadline = Deadline::after_unless_debugging(DESTRUCTOR_TIMEOUT);
        }
        was_in_use = user.is_some();

        let is_overdue = deadline.remaining().is_zero();
        if io_thread::within(Deadline::after(CHECK_INTERVAL), &mut answer)
            .await
            .is_some()
        {
            return None;
        }
        if !is_overdue {
            continue;
        }
        if has_other_obstacle(process) {
            return None;
        }

        return Some(match user {
            Some(user) => ObjectProblem::StillInUse {
                node: node(),
                call: user.with_location(),
            },
            None => ObjectProblem::DestructorHangs {
                node: node(),
                place: locate(process).await,
            },
        });
    }
}

/// Whether even a healthy destructor could not finish: the process is ending, a signal has stopped
/// it, or a fault holds its sync.
fn has_other_obstacle(peer: &Incarnation) -> bool {
    peer.process.has_ended() || peer.process.is_stopped() || peer.has_stalled_sync()
}

/// Says where the node's destructor is. Returns `None` if several hang in different places.
async fn locate(process: &Arc<Incarnation>) -> Option<String> {
    let process = Arc::clone(process);
    let inspection = tokio::task::spawn_blocking(move || {
        let node = (process.identity.id(), address::local_pid(&process));
        let ask_node =
            |_name: &str| node_queries::fetch_stacks(&process, Deadline::after(BACKTRACE_TIMEOUT));
        let no_lock_waiters = TestProcesses::default();
        Stacks::sample(vec![node], &no_lock_waiters, ask_node).destructors()
    });
    let traces = interrupt::within(BACKTRACE_TIMEOUT, inspection)
        .await?
        .ok()?;

    let place = traces.first()?.format_location();
    let is_only_place = traces.iter().all(|trace| trace.format_location() == place);
    is_only_place.then_some(place)
}
