//! The clock of a node: its faults, their bands on the timeline, and the warnings about those that no process read.

mod escapes;

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_base::diag::node_id::NodeId;
use peer_base::util::mutex::Mutex;
use peer_clock::{Clock, FirstExec, Injected};
use peer_node::diag::error::{Error, ErrorKind, Operation};
use peer_report::facts::clock_fault::{ClockFault, in_one_unit};
use peer_runtime::api::owner::{Owner, PeerEvent};
use peer_runtime::diag::caveat::{Caveat, Doubt};
use peer_runtime::diag::fault_band::FaultBand;
use peer_runtime::faults::clock::WallClock;
use peer_seccomp::Service;

use self::escapes::Escapes;

pub(crate) struct NodeClock {
    id: NodeId,
    owner: Arc<dyn Owner>,
    clock: Clock,
    escapes: Arc<Mutex<Escapes>>,
    /// The faults in effect, oldest first. The lock is held during each change of the clock.
    active: Mutex<Vec<Arc<ActiveFault>>>,
}

pub(crate) struct ActiveFault {
    injected: Injected,
    pub(crate) band: FaultBand,
    /// The warning that no process has read the clock during this fault.
    pub(crate) unread: Caveat,
}

impl NodeClock {
    pub(crate) fn new(id: &NodeId, owner: Arc<dyn Owner>) -> Result<Self, Error> {
        let escapes = Arc::new(Mutex::new(Escapes::new(id.name.to_string(), Arc::clone(&owner))));
        let observed = Arc::clone(&escapes);
        let clock =
            Clock::new(Box::new(move |event| observed.lock().record(event))).map_err(|error| match error.kind() {
                io::ErrorKind::Unsupported => Error::option("clock", true, error),
                _ => Error::new(ErrorKind::Io, Operation::Start, format!("cannot set up its `clock`: {error}")),
            })?;
        Ok(Self { id: id.clone(), owner, clock, escapes, active: Mutex::default() })
    }

    pub(crate) fn of(clock: &dyn WallClock) -> &Self {
        (clock as &dyn Any).downcast_ref().expect("this module creates all clocks")
    }

    pub(crate) fn before_spawn(&self) -> io::Result<(Arc<dyn Service>, FirstExec)> {
        self.escapes.lock().restarted();
        self.clock.before_spawn()
    }

    pub(crate) fn begin(&self, operation: &str, fault: ClockFault) -> Result<Arc<ActiveFault>, Error> {
        self.check(operation)?;
        let mut active = self.active.lock();
        let name = &self.id.name;
        // The band begins first, so that no consequence of the fault seems to precede it.
        let text = format!("{}: {fault}", self.id.shown());
        let band = FaultBand::begin(&text, vec![name.to_string()]);
        let (injected, witness) =
            self.clock.inject(fault).map_err(|why| Error::new(ErrorKind::BadOption, operation, why))?;
        let unread = Caveat::unless(Doubt::ClockNotRead(text), witness);
        self.escapes.lock().fault_began();
        self.owner.event(name, PeerEvent::Band(&band));
        self.note(&fault.to_string());
        self.owner.event(name, PeerEvent::Caveat(unread.clone()));
        let begun = Arc::new(ActiveFault { injected, band, unread });
        active.push(Arc::clone(&begun));
        Ok(begun)
    }

    /// Undoes one fault, or else all.
    pub(crate) fn end(&self, only: Option<&Arc<ActiveFault>>) -> Result<(), Error> {
        let mut active = self.active.lock();
        let ended: Vec<_> = active.extract_if(.., |fault| only.is_none_or(|only| Arc::ptr_eq(only, fault))).collect();
        if !ended.is_empty() {
            self.clock.keep_only(&active.iter().map(|fault| fault.injected).collect::<Vec<_>>());
            ended.iter().for_each(|fault| fault.band.end());
            self.note(&only.map_or_else(|| "healed".to_owned(), |only| format!("end of {}", only.injected.fault)));
        }
        self.check("heal")
    }

    fn check(&self, operation: &str) -> Result<(), Error> {
        self.escapes.lock().check().map_err(|what| Error::new(ErrorKind::Io, operation, what))
    }

    /// Adds a line to the node's console, where the times in its own lines now jump.
    fn note(&self, change: &str) {
        let rounded = |error: i64| Duration::from_millis((error.unsigned_abs() + 500_000) / 1_000_000);
        let state = match self.clock.error() {
            None => "now shows the true time".to_owned(),
            Some(error) if rounded(error).is_zero() => "begins to leave the true time".to_owned(),
            Some(error) => {
                format!("is now {} {}", in_one_unit(rounded(error)), if error > 0 { "ahead" } else { "behind" })
            }
        };
        self.owner.event(&self.id.name, PeerEvent::Note(&format!("{change}: the clock {state}")));
    }
}

impl WallClock for NodeClock {
    fn inject(&self, operation: &str, fault: ClockFault) -> Result<(), Error> {
        let (was_wrong, begun) = (self.clock.error().is_some(), self.begin(operation, fault)?);
        // A jump that undoes the others is a healing, which needs no reader.
        if was_wrong && self.clock.error().is_none() {
            begun.unread.withdraw();
            self.heal()?;
        }
        Ok(())
    }

    fn heal(&self) -> Result<(), Error> {
        self.end(None)
    }

    fn before_final_stop(&self) {
        self.clock.ignore_later_reads();
    }

    fn now(&self) -> SystemTime {
        self.clock.now()
    }
}
