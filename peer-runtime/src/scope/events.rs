//! How a scope handles the events of its peers.

use std::any::Any;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::libraries::language::DROP_SYMBOLS;
use peer_node::api::barrier::{BarrierArrival, BarrierGate, BarrierParticipant};
use peer_node::api::mailbox::{DeliveryProblem, MailboxMessage};
use peer_node::diag::error::{Error, FailedOperation};

use super::barriers::{ArrivalSource, BarrierCaller};
use super::end::{report_to_origin, root_cleanup};
use super::handle::Scope;
use super::{current, route};
use crate::control::peer::Peer;
use crate::options::StartOptions;
use crate::os::functions::{callers, name_contains};
use crate::state::crash_log::CrashLog;
use crate::state::dropped_object::DroppedObject;
use crate::state::handle::{EndRequester, OwningScope, PeerHandle};
use crate::state::incarnation::Incarnation;
use crate::state::kept_children::KeptChildren;
use crate::state::scoped_names::ScopedNames;
use crate::verdicts::incident::Incident;
use crate::verdicts::incidents::Incidents;
use crate::verdicts::observation::{self, Observation};
use crate::verdicts::owner::{AfterDrops, PeerEvent, PeerEventSink, PeerOwner};
use crate::verdicts::pending_warning::{PendingWarning, WarningMessage};

impl PeerEventSink for Scope {
    fn on_event(&self, name: &str, event: PeerEvent<'_>) {
        match event {
            PeerEvent::Named { id, nickname } => self.0.transcript.label_peer(id, nickname),
            PeerEvent::Console(bytes, stored) => self.0.transcript.add_output(name, bytes, stored),
            PeerEvent::ConsoleEnd => self.0.transcript.flush_node(name),
            PeerEvent::Note(text) => self.0.transcript.add_note(name, text),
            PeerEvent::Fault(text) => self.0.transcript.add_fault(name, text),
            PeerEvent::Lost(lost) => report_to_origin::send_lost_error(self, lost),
            PeerEvent::FaultBand(band) => self.faults().add_band(band),
            PeerEvent::PendingWarning(warning) => {
                self.incidents().add(Incident::PendingWarning(warning))
            }
            PeerEvent::Crashed(report) => self.on_linked_peer_crash(name, &report),
            PeerEvent::Down {
                node,
                reason,
                output,
                observations,
            } => {
                // This runs only if a broken barrier tells the test of the exit. That observation
                // can excuse a crash.
                let observe_exit = || observations.add(Observation::Error);
                self.barriers()
                    .on_node_down(name, node, reason, output, observe_exit);
                report_to_origin::send_crashes(self);
            }
            PeerEvent::VerdictMayChange => report_to_origin::send_crashes(self),
        }
    }
}

/// Returns the scope of the calling thread's test, unless that has ended.
fn running_test() -> Option<Scope> {
    current::test_scope().filter(|test| !test.has_ended())
}

impl Scope {
    /// Returns the scope whose code is using a peer of this one: the running test, or else this.
    fn calling_scope(&self) -> Self {
        running_test().unwrap_or_else(|| self.clone())
    }

    /// Takes the owner of this scope down, because its peer `name` went down with
    /// `PeerDown::Crash`.
    ///
    /// The scope of a test or group tells its listener. The root scope exits the process with
    /// status 1, unless the harness is already ending that scope in its exit handler. The crash is
    /// then only recorded for the harness, because a second `exit` would block the I/O thread.
    fn on_linked_peer_crash(&self, name: &str, report: &str) {
        if let Some(listener) = &self.0.verdict.crash_listener {
            // Pass on only the first line, because the test's report describes all its peers
            // anyway.
            listener(report.lines().next().unwrap_or_default().to_owned());
            return;
        }

        // This is the root scope, so the whole process exits with its linked peer.
        let note = format!("a linked peer went down, so this program exits:\n{report}");
        self.0.transcript.add_note(name, &note);
        self.keep_directory();

        let may_exit = root_cleanup::may_exit_after_crash();
        if may_exit {
            #[expect(
                clippy::disallowed_methods,
                reason = "the program exits with its linked peer"
            )]
            std::process::exit(1);
        }
    }
}

impl PeerOwner for Scope {
    fn incidents(&self) -> &Incidents {
        self.incidents()
    }

    fn deliver(&self, message: MailboxMessage) -> Result<(), DeliveryProblem> {
        peer_node::node::route::deliver(&self.0.messaging.mailboxes, message)
    }

    fn has_ended(&self) -> bool {
        self.has_ended()
    }

    fn forward_last_output<'a>(
        &'a self,
        name: &'a str,
    ) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        Box::pin(async move {
            let plain_test = &self.0.plain_test;
            plain_test.flush_output().await;
            // A guard's drop returns only now, so the wait must not count as a pause in a teardown.
            plain_test.teardown.record_peer_down(name, Instant::now());
        })
    }

    fn has_unsent_drops(&self) -> bool {
        let drops = &self.calling_scope().0.body.delayed_drops;
        drops.has_unsent() || drops.queue.has_waiting_step()
    }

    fn send_object_drops(&self) -> bool {
        let drops = &self.calling_scope().0.body.delayed_drops;
        drops.send_unless_kept();
        drops.queue.is_busy()
    }

    fn after_object_drops(&self, work: AfterDrops) {
        self.calling_scope()
            .0
            .body
            .delayed_drops
            .queue
            .add_work(work);
    }

    fn hurry_object_drops(&self) {
        self.calling_scope().0.body.delayed_drops.queue.hurry();
    }

    fn warn_caller(&self, message: WarningMessage) -> PendingWarning {
        self.calling_scope().incidents().raise_warning(message)
    }

    /// Whether an error that a peer causes at this moment would go to the test's own code.
    fn errors_reach_test(&self) -> bool {
        // A running history operation or cleanup may receive the error instead of the test. Check
        // for those in the enclosing groups too, because a test may use a group's peers and
        // histories.
        let caller = current::test_scope();
        caller
            .as_ref()
            .unwrap_or(self)
            .self_and_enclosing()
            .all(|scope| observation::error_reaches_test(scope.error_consumers()))
    }
}

impl BarrierGate for Scope {
    fn arrive(&self, participant: BarrierParticipant, arrival: BarrierArrival) {
        // The calling thread may be in another scope, for example when a test waits at a barrier of
        // its group.
        let other = current::existing_scope().filter(|other| other.id() != self.id());
        let caller = other.map(|other| BarrierCaller {
            label: format!("test `{}`", other.name()),
            scope_id: other.id(),
        });

        // An ended scope refuses the arrival, and the node may fail because of that.
        if let BarrierParticipant::Node(name) = &participant
            && self.has_ended()
        {
            self.incidents().record_broken_wait(name);
        }

        let source = ArrivalSource {
            participant,
            caller,
            test_receives_errors: self.errors_reach_test(),
        };
        self.barriers().arrive(source, arrival);
    }

    fn withdraw(&self, participant: &BarrierParticipant, id: u64) {
        self.barriers().withdraw(participant, id);
    }
}

impl OwningScope for Scope {
    fn track_start(&self) -> Box<dyn Any + Send> {
        Box::new(self.delay_end())
    }

    #[cfg(erlang)]
    fn enter_thread(&self) -> Box<dyn Any> {
        Box::new(self.enter())
    }

    fn until_ended(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(self.peers().until_ended())
    }

    fn assign_endpoint(
        &self,
        options: &mut StartOptions,
        label: Option<&Arc<str>>,
    ) -> Result<(), Error> {
        self.network().assign_endpoint(options, label)
    }

    fn test_name(&self) -> Option<&str> {
        self.is_test().then(|| self.name())
    }

    fn owned_resources(&self) -> Arc<crate::resources::ScopeResources> {
        Arc::clone(self.resources())
    }

    fn names(&self) -> &ScopedNames {
        &self.0.processes.names
    }

    fn kept_children(&self) -> &KeptChildren {
        &self.0.processes.kept_children
    }

    fn crash_log(&self) -> Arc<CrashLog> {
        self.crash_log()
    }

    fn planned_dir(&self, name: &str) -> Option<PathBuf> {
        self.planned_dir(name)
    }

    fn make_dir(&self, name: &str) -> Result<PathBuf, Error> {
        self.make_dir(name)
    }

    fn make_short_dir(&self, name: &str) -> Result<PathBuf, Error> {
        self.make_short_dir(name)
    }

    /// Runs before `peer` is asked to end. If a guard asks in its `Drop`, the test may be returning
    /// an error. So this records the peers, and flushes their output, while they are still intact.
    fn before_end_request(&self, peer: &Arc<Incarnation>, requester: EndRequester) {
        if !self.is_test() || self.has_ended() {
            return;
        }

        let is_in_destructor = requester == EndRequester::Guard
            || std::thread::panicking()
            || name_contains(&callers(), DROP_SYMBOLS);
        if is_in_destructor {
            self.on_guard_drop(peer);
            if let Some(hooks) = current::thread_hooks() {
                (hooks.flush_output)();
            }
        }
    }

    fn drop_object(&self, object: DroppedObject) {
        match running_test() {
            Some(test) => test.0.body.delayed_drops.add(object),
            None => self.0.body.delayed_drops.queue.add_drop(object),
        }
    }

    /// Makes a starting or restarting peer a member of this scope. Fails if the scope has ended,
    /// unless the peer has outlived it.
    fn adopt(&self, handle: &Arc<PeerHandle>, linked: bool) -> Result<(), Error> {
        let peer = Peer::from_handle(Arc::clone(handle));
        self.peers()
            .add(&peer, linked, || self.ensure_open(FailedOperation::Start))?;
        route::add_peer(&peer);
        self.incidents()
            .clear_failed_start(&peer.current().identity.name);

        // The test goes on, so the guards that it has just dropped were not its teardown.
        self.0.plain_test.teardown.take_series(Instant::now());

        let may_outlive_tests = !linked || !self.is_test();
        if may_outlive_tests {
            super::end::survivors::register(self);
        }
        Ok(())
    }
}
