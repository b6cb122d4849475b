//! How a scope handles the events of its peers.

use std::any::Any;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use peer_node::api::barrier::{Arrival, BarrierGate, Who};
use peer_node::diag::error::{Error, Operation};

use super::barriers::Caller;
use super::current;
use super::handle::Scope;
use super::{program, route};
use crate::api::observation;
use crate::api::options::StartOptions;
use crate::api::owner::{Owner, PeerEvent, PeerEvents};
use crate::api::verdict::Observation;
use crate::origin::{Adopter, Handle, Peer, ScopedNames};

impl PeerEvents for Scope {
    fn event(&self, name: &str, event: PeerEvent<'_>) {
        match event {
            PeerEvent::Labelled(label) => self.0.console.label(name, label),
            PeerEvent::Console(bytes) => self.0.console.printed(name, bytes),
            PeerEvent::ConsoleEnd => self.0.console.flush_node(name),
            PeerEvent::Note(text) => self.0.console.note(name, text),
            PeerEvent::Fault(text) => self.0.console.fault(name, text),
            PeerEvent::Message(message) => {
                if let Err(why) = peer_node::node::route::deliver(&self.0.mailboxes, message) {
                    self.0.console.note(name, &why);
                }
            }
            #[cfg(feature = "faults")]
            PeerEvent::Band(band) => self.add_band(band),
            // Record leaked processes only for a test's report. Outside a test, they appear only on the console.
            PeerEvent::Leaked(leak) if self.is_test() => self.0.leaks.lock().push(leak),
            PeerEvent::Leaked(_) => {}
            PeerEvent::Exited(exit) if self.is_test() || program::is_ended_by_harness() => {
                self.0.incidents.exited(exit)
            }
            PeerEvent::Exited(_) => {}
            PeerEvent::UnlinkedCrash(exit) => self.0.incidents.unlinked_crash(exit),
            PeerEvent::PanicReceived(location) => self.0.incidents.panic_received(name, location),
            PeerEvent::Caveat(caveat) if self.is_test() => self.caveats().add(caveat),
            // Outside a test, there is no report to add the caveat to. The console already shows its cause, such as a
            // killed peer or a power loss.
            PeerEvent::Caveat(_) => {}
            PeerEvent::Crashed { at, is_trap: false, .. } if self.0.incidents.is_late(name, at) => {}
            PeerEvent::Crashed { report, .. } => {
                let Some(listener) = &self.0.listener else {
                    // This is the root scope and not a test's scope, so the whole process exits with its linked peer.
                    self.0.console.note(name, &format!("a linked peer went down, so this program exits:\n{report}"));
                    self.0.resources.priv_dir.keep();
                    if !program::may_exit_after_crash() {
                        return;
                    }
                    #[expect(clippy::disallowed_methods, reason = "the program exits with its linked peer")]
                    std::process::exit(1);
                };
                // Pass on only the first line, because the test's report describes all its peers anyway.
                listener(report.lines().next().unwrap_or_default().to_owned());
            }
            PeerEvent::Down { node, reason, output, observations } => {
                self.barriers().node_is_down(name, node, reason, output, || observations.add(Observation::Error));
            }
        }
    }
}

impl Owner for Scope {
    fn errors_reach_test(&self) -> bool {
        // A running history operation or cleanup may receive the error instead of the test. Check for those in the
        // enclosing groups too, because a test may use a group's peers and histories.
        let caller = current::test();
        caller.as_ref().unwrap_or(self).and_outer().all(|scope| observation::is_for_test(scope.consumers()))
    }
}

impl BarrierGate for Scope {
    fn arrive(&self, who: Who, arrival: Arrival) {
        // The calling thread may be in another scope, for example when a test waits at a barrier of its group.
        let other = current::entered().filter(|other| other.id() != self.id());
        let caller = other.map(|other| Caller { label: format!("test `{}`", other.name()), scope: other.id() });
        self.barriers().arrive(who, caller, arrival, self.errors_reach_test());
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

    fn place(&self, options: &mut StartOptions) -> Result<(), Error> {
        self.network().place(options)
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

    fn adopt(&self, handle: &Arc<Handle>, linked: bool) -> Result<(), Error> {
        let peer = Peer::from_handle(Arc::clone(handle));
        self.0.peers.add(&peer, linked, || self.check(Operation::Start))?;
        route::add_peer(&peer);
        #[cfg(feature = "test")]
        if !linked || !self.is_test() {
            super::survivors::register(self);
        }
        Ok(())
    }
}
