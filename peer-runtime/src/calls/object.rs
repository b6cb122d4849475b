//! The origin's side of an object that stays in a node.
//!
//! The origin numbers its objects, so it can drop one whose `hold` has timed out or was abandoned.
//! Each handle and each unfinished call shares the [`HeldObject`], whose drop tells the node.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use peer_base::os::portable_fn::NotPortable;
use peer_base::util::mutex::Mutex;
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::protocol::wire::closure::{ObjectCode, ObjectId};

use super::callee::Callee;
use super::discard::HandOver;
use super::send::SharedArguments;
use crate::link::call_name::CallName;
use crate::state::dropped_object::{DroppedObject, ObjectUsage};
use crate::state::handle::PeerHandle;
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::verdicts::pending_warning::PendingWarning;

/// A closure for an object, with its arguments. It does not say which object.
#[derive(Clone)]
pub(crate) struct ObjectClosure {
    pub(crate) role: ObjectRole,
    pub(crate) name: CallName,
    pub(crate) code: Result<ObjectCode, NotPortable>,
    pub(crate) arguments: SharedArguments,
}

/// What a call does with its object.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ObjectRole {
    Make,
    Borrow,
    Release,
}

pub(crate) struct HeldObject {
    id: ObjectId,
    pub(crate) type_name: &'static str,
    pub(crate) handle: Arc<PeerHandle>,
    /// The process that has the object. A restart replaces that of `handle`, but not this one.
    pub(super) process: Arc<Incarnation>,
    /// The closure that makes the object.
    pub(crate) maker: ObjectClosure,
    /// The last call that was sent, or `None` while the node knows nothing of the object.
    last_sent: Mutex<Option<ObjectRole>>,
    /// Whether the origin knows that `maker` has succeeded.
    pub(super) was_made: AtomicBool,
    /// Set when `hold_all` has returned the handle.
    pub(super) hand_over: OnceLock<HandOver>,
    /// The warnings about calls on the object after a restart of its node.
    pub(super) old_handle_warnings: Mutex<Vec<PendingWarning>>,
}

impl HeldObject {
    /// Chooses the id of an object that `maker` is about to make in the peer's current process.
    pub(crate) fn new(
        handle: Arc<PeerHandle>,
        type_name: &'static str,
        maker: ObjectClosure,
    ) -> Arc<Self> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Arc::new(Self {
            id: ObjectId(NEXT_ID.fetch_add(1, Ordering::Relaxed)),
            type_name,
            process: handle.current(),
            handle,
            maker,
            last_sent: Mutex::new(None),
            was_made: AtomicBool::new(false),
            hand_over: OnceLock::new(),
            old_handle_warnings: Mutex::default(),
        })
    }

    pub(super) fn callee(&self, closure: &ObjectClosure) -> Callee {
        Callee::on_object(self.id, closure.name.clone(), closure.code)
    }

    /// Lets `send` register and write a call, unless the object has been released. The calls of one
    /// object take turns, so the origin registers them in the order in which the node runs them.
    pub(super) fn send_call<T>(
        &self,
        role: ObjectRole,
        operation: impl FnOnce() -> String,
        send: impl FnOnce() -> T,
    ) -> Result<T, Error> {
        let mut last_sent = self.last_sent.lock();
        if *last_sent == Some(ObjectRole::Release) {
            let problem = format!("the `{}` has been released", self.type_name);
            let error = Error::new(DetailedKind::Released, operation(), problem);
            return Err(error.on(self.process.identity.node()));
        }

        *last_sent = Some(role);
        Ok(send())
    }

    /// Whether a restart has replaced the object's process.
    pub(super) fn has_restarted(&self) -> bool {
        !Arc::ptr_eq(&self.handle.current(), &self.process)
    }

    /// Records that the test makes the object again, and so knows why its calls have failed.
    pub(crate) fn record_replacement(&self) {
        for warning in self.old_handle_warnings.lock().drain(..) {
            warning.withdraw();
        }
    }

    /// Rewrites the error of a call whose node is down, so that it says what became of the object.
    pub(super) fn explain_loss(&self, error: Error, operation: String) -> Error {
        let PeerState::Down(reason) = self.process.lifecycle.state() else {
            return error;
        };

        let (problem, hint) = if self.has_restarted() {
            let problem = "the node has restarted since; its earlier process ended";
            (problem, "make a new one with `hold_again()`")
        } else {
            let hint = "after a restart of the node, make a new one with `hold_again()`";
            ("the node is down", hint)
        };
        let message = format!(
            "the `{}` is gone, because {problem}: {}",
            self.type_name,
            self.process.explain(&reason)
        );
        self.process
            .error(error.unwatched_kind().clone(), operation, message)
            .hint(hint)
    }
}

impl Drop for HeldObject {
    fn drop(&mut self) {
        let Some(last_sent) = *self.last_sent.lock() else {
            return;
        };

        let usage = match last_sent {
            _ if !*self.was_made.get_mut() => ObjectUsage::NotHeld,
            ObjectRole::Release => ObjectUsage::NotHeld,
            ObjectRole::Borrow => ObjectUsage::Used,
            ObjectRole::Make if self.hand_over.get().is_some_and(HandOver::is_last_event) => {
                ObjectUsage::Discarded
            }
            ObjectRole::Make => ObjectUsage::Unused,
        };
        self.handle.launch_spec().owner.drop_object(DroppedObject {
            process: Arc::clone(&self.process),
            id: self.id,
            type_name: self.type_name,
            held_at: self.maker.name.location,
            usage,
        });
    }
}
