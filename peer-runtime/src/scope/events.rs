//! How a scope handles the events of its peers.

use std::any::Any;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::libraries::language::DROPS;
use peer_node::api::barrier::{Arrival, BarrierGate, Who};
use peer_node::api::mailbox::{DeliveryProblem, Message};
use peer_node::diag::error::{Error, Operation};

use super::barriers::Caller;
use super::end::{in_node, program};
use super::handle::Scope;
use super::{current, route};
use crate::control::peer::Peer;
use crate::options::StartOptions;
use crate::os::functions::{callers, name_contains};
use crate::state::handle::{Adopter, Handle};
use crate::state::incarnation::Incarnation;
use crate::state::scoped_names::ScopedNames;
use crate::verdicts::incident::Incident;
use crate::verdicts::incidents::Incidents;
use crate::verdicts::observation::{self, Observation};
use crate::verdicts::owner::{Owner, PeerEvent, PeerEvents};

impl PeerEvents for Scope {
    fn event(&self, name: &str, event: PeerEvent<'_>) {
        match event {
            PeerEvent::Labelled(label) => self.0.transcript.label(name, label),
            PeerEvent::Console(bytes, stored) => self.0.transcript.printed(name, bytes, stored),
            PeerEvent::ConsoleEnd => self.0.transcript.flush_node(name),
            PeerEvent::Note(text) => self.0.transcript.note(name, text),
            PeerEvent::Fault(text) => self.0.transcript.fault(name, text),
            PeerEvent::Lost(lost) => in_node::report_lost(self, lost),
            PeerEvent::Band(band) => self.add_band(band),
            PeerEvent::Caveat(caveat) => self.incidents().add(Incident::Caveat(caveat)),
            PeerEvent::Crashed(report) => {
                let Some(listener) = &self.0.listener else {
                    // This is the root scope and not a test's scope, so the whole process exits
                    // with its linked peer.
                    self.0.transcript.note(
                        name,
                        &format!("a linked peer went down, so this program exits:\n{report}"),
                    );
                    self.keep_directory();
                    if !program::may_exit_after_crash() {
                        return;
                    }
                    #[expect(
                        clippy::disallowed_methods,
                        reason = "the program exits with its linked peer"
                    )]
                    std::process::exit(1);
                };
                // Pass on only the first line, because the test's report describes all its peers
                // anyway.
                listener(report.lines().next().unwrap_or_default().to_owned());
            }
            PeerEvent::Down {
                node,
                reason,
                output,
                observations,
            } => {
                self.0.teardown.peer_is_down(name, Instant::now());
                self.barriers()
                    .node_is_down(name, node, reason, output, || {
                        observations.add(Observation::Error)
                    });
                in_node::report(self);
            }
            PeerEvent::VerdictMayChange => in_node::report(self),
        }
    }
}

impl Owner for Scope {
    fn incidents(&self) -> &Incidents {
        self.incidents()
    }

    fn deliver(&self, message: Message) -> Result<(), DeliveryProblem> {
        peer_node::node::route::deliver(&self.0.mailboxes, message)
    }

    fn has_ended(&self) -> bool {
        self.has_ended()
    }

    fn errors_reach_test(&self) -> bool {
        // A running history operation or cleanup may receive the error instead of the test. Check
        // for those in the enclosing groups too, because a test may use a group's peers and
        // histories.
        let caller = current::test();
        caller
            .as_ref()
            .unwrap_or(self)
            .and_outer()
            .all(|scope| observation::is_for_test(scope.consumers()))
    }
}

impl BarrierGate for Scope {
    fn arrive(&self, who: Who, arrival: Arrival) {
        // The calling thread may be in another scope, for example when a test waits at a barrier of
        // its group.
        let other = current::existing().filter(|other| other.id() != self.id());
        let caller = other.map(|other| Caller {
            label: format!("test `{}`", other.name()),
            scope: other.id(),
        });
        if let (Who::Node(name), Some(_)) = (&who, self.0.ended.get()) {
            self.incidents().break_wait(name);
        }
        self.barriers()
            .arrive(who, caller, arrival, self.errors_reach_test());
    }

    fn withdraw(&self, who: &Who, id: u64) {
        self.barriers().withdraw(who, id);
    }
}

impl Adopter for Scope {
    fn starting(&self) -> Box<dyn Any + Send> {
        Box::new(self.0.peers.starting())
    }

    fn until_ended(&self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(self.0.peers.until_ended())
    }

    fn place(&self, options: &mut StartOptions, label: Option<&Arc<str>>) -> Result<(), Error> {
        self.network().place(options, label)
    }

    fn test_name(&self) -> Option<&str> {
        self.is_test().then(|| self.name())
    }

    fn owned(&self) -> Arc<crate::resources::Resources> {
        // This prepares the resources of a program.
        self.resources();
        Arc::clone(&self.0.resources)
    }

    fn names(&self) -> &ScopedNames {
        &self.0.names
    }

    fn planned_dir(&self, name: &str) -> Option<PathBuf> {
        self.resources().priv_dir.plan_for(name)
    }

    fn make_dir(&self, name: &str) -> Result<PathBuf, Error> {
        self.resources().priv_dir.make_for(name)
    }

    fn make_short_dir(&self, name: &str) -> Result<PathBuf, Error> {
        self.make_dir(name).map(crate::resources::shortened)
    }

    fn before_end(&self, peer: &Arc<Incarnation>) {
        if self.is_test()
            && !self.has_ended()
            && (std::thread::panicking() || name_contains(&callers(), DROPS))
        {
            self.guard_ends(peer);
            current::THREADS.get().inspect(|threads| (threads.flush)());
        }
    }

    fn adopt(&self, handle: &Arc<Handle>, linked: bool) -> Result<(), Error> {
        let peer = Peer::from_handle(Arc::clone(handle));
        self.0
            .peers
            .add(&peer, linked, || self.check(Operation::Start))?;
        route::add_peer(&peer);
        self.incidents().start_began(&peer.current().identity.name);
        // The drops before a start were no teardown.
        self.0.teardown.take(Instant::now());
        if !linked || !self.is_test() {
            super::end::survivors::register(self);
        }
        Ok(())
    }
}
