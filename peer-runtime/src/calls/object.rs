//! The origin's side of an object that stays in a node.
//!
//! The origin numbers its objects, so it can drop one whose `hold` has timed out or was abandoned.
//! Each handle and each unfinished call shares the [`HeldObject`], whose drop tells the node.
//!
//! An object keeps its number when it comes back in a new process, so all its
//! handles follow it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use peer_base::os::portable_fn::NotPortable;
use peer_base::util::mutex::Mutex;
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::protocol::wire::closure::{ObjectCode, ObjectId};
use tokio::sync::Notify;

use super::callee::Callee;
use super::discard::HandOver;
use super::not_run;
use super::send::SharedArguments;
use crate::link::call_name::CallName;
use crate::link::pending_calls::CallerKind;
use crate::state::dropped_object::{DroppedObject, ObjectUsage};
use crate::state::each_function;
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

/// The objects that have been made, and that still have a handle or a call. The key is the address
/// of the object's peer, and a number that grows with each object that is made.
static MADE_OBJECTS: Mutex<BTreeMap<(usize, u64), Weak<HeldObject>>> = Mutex::new(BTreeMap::new());

/// The number of the next object that is made.
static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

/// Returns the objects of `peer`, in the order in which they were first made.
pub(crate) fn objects_of(peer: &Arc<PeerHandle>) -> impl Iterator<Item = Arc<HeldObject>> + use<> {
    let address = Arc::as_ptr(peer).addr();
    let made_objects = MADE_OBJECTS.lock();
    let of_peer = made_objects.range((address, 0)..=(address, u64::MAX));
    let objects: Vec<_> = of_peer.map(|(_, object)| Weak::clone(object)).collect();
    objects.into_iter().filter_map(|object| object.upgrade())
}

pub(crate) struct HeldObject {
    id: ObjectId,
    pub(crate) type_name: &'static str,
    pub(crate) handle: Arc<PeerHandle>,
    /// The closure that makes the object.
    pub(crate) maker: ObjectClosure,
    /// How often the test had restarted the peer before it made the object. Each further restart by
    /// the test ends the object for good.
    restarts_by_test: u64,
    /// Whether the `each` function of the peer has made the object, and so makes its successor.
    is_made_by_each: bool,
    /// The objects with a lower number than this existed when the test began to make this one.
    made_before: u64,
    state: Mutex<ObjectState>,
    /// Notified whenever `maker` has succeeded.
    made: Notify,
    /// Set when `maker` has first succeeded.
    first_making: OnceLock<FirstMaking>,
    /// Set when `hold_all` has returned the handle.
    pub(super) hand_over: OnceLock<HandOver>,
}

struct FirstMaking {
    /// The key in [`MADE_OBJECTS`].
    key: (usize, u64),
    /// The time limit that the test has given `maker`.
    timeout: Duration,
}

struct ObjectState {
    /// The process that has the object, or to which `maker` was last sent.
    process: Arc<Incarnation>,
    /// Whether the origin knows that `maker` has succeeded in `process`.
    is_made: bool,
    /// The process for which the test has last received a handle.
    handed_out_in: Weak<Incarnation>,
    /// The last call that was sent, or `None` while no node knows of the object. Making the object
    /// again does not count.
    last_sent: Option<ObjectRole>,
    /// Whether the test has asked for the object's release, even if that could not be sent.
    is_unwanted: bool,
    /// Whether a call has failed since the object was last made, because it was not there.
    is_missed: bool,
    /// Whether this library has called the object, as for a request of a history.
    is_in_workload: bool,
    /// Whether this library has called a later object of the same type in the same node. The
    /// workload has then moved on from this object, although a round may still have its handle.
    is_replaced_in_workload: bool,
    /// The warnings about calls on the object after a restart has ended it for good.
    old_handle_warnings: Vec<PendingWarning>,
}

impl HeldObject {
    /// Chooses the id of an object that `maker` is about to make in the peer's current process.
    pub(crate) fn new(
        handle: Arc<PeerHandle>,
        type_name: &'static str,
        maker: ObjectClosure,
    ) -> Arc<Self> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let state = ObjectState {
            process: handle.current(),
            is_made: false,
            handed_out_in: Weak::new(),
            last_sent: None,
            is_unwanted: false,
            is_missed: false,
            is_in_workload: false,
            is_replaced_in_workload: false,
            old_handle_warnings: Vec::new(),
        };
        Arc::new(Self {
            id: ObjectId(NEXT_ID.fetch_add(1, Ordering::Relaxed)),
            type_name,
            restarts_by_test: handle.restarts_by_test(),
            is_made_by_each: each_function::is_running_for(&handle),
            handle,
            maker,
            made_before: NEXT_NUMBER.load(Ordering::Relaxed),
            state: Mutex::new(state),
            made: Notify::new(),
            first_making: OnceLock::new(),
            hand_over: OnceLock::new(),
        })
    }

    /// Names the object in a sentence.
    pub(crate) fn describe(&self) -> String {
        let held_at = self.maker.name.location;
        format!("the `{}` that was made at {held_at}", self.type_name)
    }

    pub(super) fn callee(&self, closure: &ObjectClosure) -> Callee {
        Callee::on_object(self.id, closure.name.clone(), closure.code)
    }

    /// Returns the process to which a call with this role goes.
    pub(super) fn process_for(&self, role: ObjectRole) -> Arc<Incarnation> {
        match role {
            ObjectRole::Make => self.handle.current(),
            ObjectRole::Borrow | ObjectRole::Release => Arc::clone(&self.state.lock().process),
        }
    }

    /// Lets `send` register and write a call to the running `process`, unless the object is not
    /// there. The origin thus registers the calls in the order in which they get the object.
    pub(super) fn send_call<T>(
        &self,
        process: &Arc<Incarnation>,
        role: ObjectRole,
        operation: impl FnOnce() -> String,
        send: impl FnOnce() -> T,
    ) -> Result<T, Error> {
        let refuse = |kind, problem: &str| {
            let problem = format!("the `{}` {problem}", self.type_name);
            Err(Error::new(kind, operation(), problem).on(process.identity.node()))
        };

        let mut state = self.state.lock();
        if state.last_sent == Some(ObjectRole::Release) {
            return refuse(DetailedKind::Released, "has been released");
        }

        if role == ObjectRole::Make {
            if !Arc::ptr_eq(&state.process, process) {
                state.process = Arc::clone(process);
                state.is_made = false;
            }
            state.last_sent.get_or_insert(role);
        } else if state.is_made || role == ObjectRole::Release {
            // A release waits in the node until the object is made.
            state.is_unwanted |= role == ObjectRole::Release;
            state.last_sent = Some(role);
        } else {
            state.record_missed(role);
            return refuse(DetailedKind::NoConnection(None), NOT_BACK_YET);
        }
        Ok(send())
    }

    /// Records that `maker`, which had this time limit, has succeeded in `process`.
    pub(super) fn record_made(self: &Arc<Self>, process: &Arc<Incarnation>, timeout: Duration) {
        let mut state = self.state.lock();
        if Arc::ptr_eq(&state.process, process) {
            state.is_made = true;
            state.is_missed = false;
        }
        drop(state);
        self.made.notify_waiters();

        self.first_making.get_or_init(|| {
            let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
            let key = (Arc::as_ptr(&self.handle).addr(), number);
            MADE_OBJECTS.lock().insert(key, Arc::downgrade(self));
            FirstMaking { key, timeout }
        });
    }

    /// Records that the test receives a handle to the object, which has just been made.
    pub(crate) fn record_handed_out(&self) {
        let mut state = self.state.lock();
        state.handed_out_in = Arc::downgrade(&state.process);
        drop(state);

        for gone in self.gone_forerunners() {
            gone.record_replacement();
        }
    }

    /// Records that this library calls the object.
    pub(super) fn record_use_in_workload(&self) {
        if std::mem::replace(&mut self.state.lock().is_in_workload, true) {
            return;
        }

        for gone in self.gone_forerunners() {
            gone.state.lock().is_replaced_in_workload = true;
            gone.record_replacement();
        }
    }

    /// Returns the objects of the same type and peer that an earlier process has had, and that do not
    /// come back.
    fn gone_forerunners(&self) -> Vec<Arc<Self>> {
        if self.restarts_by_test == 0 && !self.is_made_by_each {
            return Vec::new();
        }

        objects_of(&self.handle)
            .filter(|other| other.type_name == self.type_name && other.precedes(self))
            .filter(|other| other.is_gone(&other.state.lock()))
            .collect()
    }

    /// Whether this object existed when the test began to make `later`.
    pub(crate) fn precedes(&self, later: &Self) -> bool {
        self.first_making
            .get()
            .is_some_and(|making| making.key.1 < later.made_before)
    }

    /// The time limit that the test has given the closure that makes the object.
    pub(crate) fn make_timeout(&self) -> Duration {
        self.first_making
            .get()
            .map_or(Duration::ZERO, |making| making.timeout)
    }

    fn has_ended_by_test(&self) -> bool {
        self.handle.restarts_by_test() != self.restarts_by_test
    }

    /// Whether the object is made again when this library restarts its node.
    fn comes_back(&self, state: &ObjectState) -> bool {
        !state.is_unwanted && !self.is_made_by_each && !self.has_ended_by_test()
    }

    /// Whether a restart has ended the object for good.
    fn is_gone(&self, state: &ObjectState) -> bool {
        let has_restarted = !Arc::ptr_eq(&state.process, &self.handle.current());
        has_restarted && !self.comes_back(state)
    }

    /// Whether the object is to be made again, now or after the next restart of its node.
    pub(crate) fn is_due_to_come_back(&self) -> bool {
        let state = self.state.lock();
        let is_there = state.is_made && !state.process.lifecycle.is_down();
        self.comes_back(&state) && !is_there
    }

    pub(crate) async fn wait_for_comeback(&self) {
        loop {
            let made = self.made.notified();
            if !self.is_due_to_come_back() {
                return;
            }
            made.await;
        }
    }

    /// Whether the object comes back in the peer's current process, or has come back, and the test
    /// has not received a handle since.
    pub(crate) fn has_unclaimed_comeback(&self) -> bool {
        let state = self.state.lock();
        let current = Arc::downgrade(&self.handle.current());
        self.comes_back(&state) && !Weak::ptr_eq(&state.handed_out_in, &current)
    }

    /// Whether calls have looked for the object in vain, and nothing will make it again.
    pub(super) fn is_missed_for_good(&self) -> bool {
        let state = self.state.lock();
        state.is_missed && !state.is_replaced_in_workload && self.is_gone(&state)
    }

    /// Says what to do about an object that a restart has ended for good.
    pub(super) fn remedy(&self) -> &'static str {
        if self.is_made_by_each {
            "use the handle of the object that `each` has made since"
        } else {
            "make a new one with `hold_again()`, and use the handle that it returns"
        }
    }

    /// Records that a call with this role has failed, because the object's process is not running.
    pub(super) fn record_missed(&self, role: ObjectRole) {
        self.state.lock().record_missed(role);
    }

    /// Records that the test makes the object again, and so knows why its calls have failed.
    pub(crate) fn record_replacement(&self) {
        for warning in self.state.lock().old_handle_warnings.drain(..) {
            warning.withdraw();
        }
    }

    /// Warns of the `error` of a call after a restart, if that has ended the object for good.
    pub(super) fn warn_if_gone(&self, call: &CallName, caller: CallerKind, error: &mut Error) {
        let mut state = self.state.lock();
        if self.comes_back(&state) {
            return;
        }

        let warning = match caller {
            CallerKind::Library
                if !state.is_unwanted
                    && !state.is_replaced_in_workload
                    && state.old_handle_warnings.is_empty() =>
            {
                not_run::warn_of_old_handle_in_workload(&state.process, call, error)
            }
            CallerKind::Test | CallerKind::PolledCondition
                if state.process.lifecycle.has_end_attempt() =>
            {
                not_run::warn_of_old_handle(&state.process, call, error)
            }
            _ => return,
        };
        state.old_handle_warnings.push(warning);
    }

    /// Rewrites the error of a call whose `process` is down, so that it says what became of the
    /// object.
    pub(super) fn explain_loss(
        &self,
        process: &Arc<Incarnation>,
        error: Error,
        operation: String,
    ) -> Error {
        let PeerState::Down(reason) = process.lifecycle.state() else {
            return error;
        };
        let describe = |problem: &str| {
            let end = process.explain(&reason);
            let message = format!("the `{}` {problem}: {end}", self.type_name);
            process.error(error.unwatched_kind().clone(), operation, message)
        };

        let has_restarted = !Arc::ptr_eq(&self.handle.current(), process);
        let comes_back = self.comes_back(&self.state.lock());
        if !has_restarted {
            describe("is gone, because the node is down")
                .hint("after `restart()`, make a new one with `hold_again()`")
        } else if comes_back {
            describe(&format!("{NOT_BACK_YET}; its earlier process ended"))
        } else {
            describe("is gone, because the node has restarted since; its earlier process ended")
                .hint(self.remedy())
        }
    }
}

const NOT_BACK_YET: &str = "has not come back since the restart of its node";

impl ObjectState {
    fn record_missed(&mut self, role: ObjectRole) {
        self.is_missed = true;
        self.is_unwanted |= role == ObjectRole::Release;
    }
}

impl Drop for HeldObject {
    fn drop(&mut self) {
        if let Some(making) = self.first_making.get() {
            MADE_OBJECTS.lock().remove(&making.key);
        }

        let state = self.state.lock();
        let Some(last_sent) = state.last_sent else {
            return;
        };
        let usage = match last_sent {
            _ if !state.is_made => ObjectUsage::NotHeld,
            ObjectRole::Release => ObjectUsage::NotHeld,
            ObjectRole::Borrow => ObjectUsage::Used,
            ObjectRole::Make if self.hand_over.get().is_some_and(HandOver::is_last_event) => {
                ObjectUsage::Discarded
            }
            ObjectRole::Make => ObjectUsage::Unused,
        };
        self.handle.launch_spec().owner.drop_object(DroppedObject {
            process: Arc::clone(&state.process),
            id: self.id,
            type_name: self.type_name,
            held_at: self.maker.name.location,
            usage,
        });
    }
}
