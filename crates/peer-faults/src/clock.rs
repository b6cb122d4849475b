//! The clock of a node: its faults, their bands on the timeline, and the warnings about those that
//! no process read.

mod escapes;

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use peer_base::diag::node_id::NodeId;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_clock::{Clock, ClockError, FirstExec, InjectedFault};
use peer_node::diag::error::{DetailedKind, Error, FailedOperation};
use peer_report::facts::clock_fault::{ClockFault, in_one_unit};
use peer_runtime::faults::clock::{ClockDevice, ClockSkip};
use peer_runtime::faults::disk::FaultFuture;
use peer_runtime::verdicts::fault_band::FaultBand;
use peer_runtime::verdicts::owner::{PeerEvent, PeerOwner};
use peer_runtime::verdicts::pending_warning::{PendingWarning, WarningMessage};
use peer_seccomp::Service;
use tokio::sync::oneshot;

use self::escapes::{Change, Escapes};

pub(crate) struct NodeClock {
    id: NodeId,
    owner: Arc<dyn PeerOwner>,
    clock: Clock,
    escapes: Arc<Mutex<Escapes>>,
    /// The faults in effect, oldest first. The lock is held during each change of the clock.
    active: Mutex<Vec<Arc<ActiveFault>>>,
}

pub(crate) struct ActiveFault {
    injected: InjectedFault,
    pub(crate) band: FaultBand,
    /// The warning that no process has read the clock during this fault.
    pub(crate) unread: PendingWarning,
}

impl NodeClock {
    pub(crate) fn new(id: &NodeId, owner: Arc<dyn PeerOwner>) -> Result<Self, Error> {
        let escapes = Arc::new(Mutex::new(Escapes::new(
            id.name.to_string(),
            Arc::clone(&owner),
        )));
        let observed = Arc::clone(&escapes);
        let clock =
            Clock::new(Box::new(move |event| observed.lock().record(event))).map_err(|error| {
                match error.kind() {
                    io::ErrorKind::Unsupported => Error::option("clock", true, error),
                    _ => Error::new(
                        DetailedKind::Io,
                        FailedOperation::Start,
                        format!("cannot set up its `clock`: {error}"),
                    ),
                }
            })?;
        Ok(Self {
            id: id.clone(),
            owner,
            clock,
            escapes,
            active: Mutex::default(),
        })
    }

    pub(crate) fn of(clock: &dyn ClockDevice) -> &Self {
        (clock as &dyn Any)
            .downcast_ref()
            .expect("this module creates all clocks")
    }

    pub(crate) fn before_spawn(&self) -> (Arc<dyn Service>, FirstExec) {
        self.escapes.lock().restarted();
        self.clock.before_spawn()
    }

    pub(crate) fn begin(
        &self,
        operation: &str,
        fault: ClockFault,
    ) -> Result<Arc<ActiveFault>, Error> {
        self.check_before_change(operation)?;
        let mut active = self.active.lock();
        let name = &self.id.name;
        // The band begins first, so that no consequence of the fault seems to precede it.
        let text = format!("{}: {fault}", self.id.display_name());
        let band = band(&text, &[self]);
        let (injected, witness) = self
            .clock
            .inject(fault)
            .map_err(|why| refused(operation, why))?;
        let unread = PendingWarning::unless(WarningMessage::ClockNotRead(text), witness);
        self.escapes.lock().changed(Change::ClockDevice);
        self.owner.on_event(name, PeerEvent::FaultBand(&band));
        self.note(&fault.to_string());
        self.owner
            .on_event(name, PeerEvent::PendingWarning(unread.clone()));
        let begun = Arc::new(ActiveFault {
            injected,
            band,
            unread,
        });
        active.push(Arc::clone(&begun));
        Ok(begun)
    }

    /// Undoes one fault, or else all.
    pub(crate) fn end(&self, only: Option<&Arc<ActiveFault>>) -> Result<(), Error> {
        let mut active = self.active.lock();
        let ended: Vec<_> = active
            .extract_if(.., |fault| only.is_none_or(|only| Arc::ptr_eq(only, fault)))
            .collect();
        if !ended.is_empty() {
            self.clock.keep_only(
                &active
                    .iter()
                    .map(|fault| fault.injected)
                    .collect::<Vec<_>>(),
            );
            ended.iter().for_each(|fault| fault.band.end());
            self.note(&only.map_or_else(
                || "healed".to_owned(),
                |only| format!("end of {}", only.injected.fault),
            ));
        }
        self.check("heal")
    }

    pub(crate) fn was_changed(&self) -> bool {
        self.escapes.lock().change.is_some()
    }

    /// The test also gets a warning, in case it ignores the error.
    fn check_before_change(&self, operation: &str) -> Result<(), Error> {
        self.check(operation)
            .inspect_err(|_| self.escapes.lock().changed(Change::ClockDevice))
    }

    fn check(&self, operation: &str) -> Result<(), Error> {
        self.escapes
            .lock()
            .check()
            .map_err(|what| Error::new(DetailedKind::Io, operation, what))
    }

    /// Adds a line to the node's console, where the times in its own lines now jump.
    fn note(&self, change: &str) {
        let rounded =
            |error: i64| Duration::from_millis((error.unsigned_abs() + 500_000) / 1_000_000);
        let skipped = Some(self.clock.skipped().as_nanos() as i64).filter(|skipped| *skipped > 0);
        let state = match self
            .clock
            .error()
            .into_iter()
            .chain(skipped)
            .reduce(i64::saturating_add)
        {
            None => "now shows the true time".to_owned(),
            Some(error) if rounded(error).is_zero() && skipped.is_none() => {
                "begins to leave the true time".to_owned()
            }
            Some(error) => {
                format!(
                    "is now {} {}",
                    in_one_unit(rounded(error)),
                    if error > 0 { "ahead" } else { "behind" }
                )
            }
        };
        self.owner.on_event(
            &self.id.name,
            PeerEvent::Note(&format!("{change}: the clock {state}")),
        );
    }
}

fn refused(operation: &str, why: ClockError) -> Error {
    Error::new(DetailedKind::BadOption, operation, why.to_string())
}

fn band(text: &str, clocks: &[&NodeClock]) -> FaultBand {
    let (nodes, lists) = clocks
        .iter()
        .map(|it| {
            (
                it.id.name.to_string(),
                Arc::clone(&it.escapes.lock().raised),
            )
        })
        .unzip();
    FaultBand::begin_clock_change(text, nodes, lists)
}

/// Lets time pass on these clocks. Returns the band, and the warning that no process has noticed
/// it.
pub(crate) async fn skip(
    all: Vec<Arc<dyn ClockDevice>>,
    passage: ClockSkip,
) -> Result<(FaultBand, PendingWarning), Error> {
    let failed = |why: String| Error::new(DetailedKind::Io, passage.operation_name(), why);
    let (sender, result) = oneshot::channel();
    let run = move || {
        let clocks = Vec::from_iter(all.iter().map(|clock| NodeClock::of(&**clock)));
        let skipped = skip_blocking(&clocks, passage, &|| !sender.is_closed());
        let _ = sender.send(skipped); // The caller may have been dropped.
    };
    threads::spawn("peer-skip", run).map_err(|error| failed(error.to_string()))?;
    result.await.map_err(|error| failed(error.to_string()))?
}

fn skip_blocking(
    nodes: &[&NodeClock],
    passage: ClockSkip,
    goes_on: &dyn Fn() -> bool,
) -> Result<(FaultBand, PendingWarning), Error> {
    let (
        operation,
        ClockSkip {
            duration: time,
            is_stepped,
        },
    ) = (passage.operation_name(), passage);
    let what = if is_stepped {
        format!("run_for {}", in_one_unit(time))
    } else {
        ClockFault::Skip(time).to_string()
    };
    let text = format!(
        "{}: {what}",
        Vec::from_iter(nodes.iter().map(|node| node.id.display_name().to_string())).join(", ")
    );
    // A node may crash during the skip, and the report must then have the band.
    let band = band(&text, nodes);
    nodes.iter().for_each(|node| {
        node.owner
            .on_event(&node.id.name, PeerEvent::FaultBand(&band))
    });
    nodes
        .iter()
        .for_each(|node| node.escapes.lock().changed(Change::AllClocks));
    let skipped = Clock::skip(
        &Vec::from_iter(nodes.iter().map(|node| &node.clock)),
        time,
        is_stepped.then_some(goes_on),
    );
    band.end();
    let witnesses = skipped.map_err(|why| refused(operation, why))?;
    nodes.iter().for_each(|node| node.note(&what));
    let unread = PendingWarning::unless(WarningMessage::SkipNotRead(text), move || {
        witnesses.is_empty() || witnesses.iter().any(|it| it())
    });
    nodes.iter().for_each(|node| {
        node.owner
            .on_event(&node.id.name, PeerEvent::PendingWarning(unread.clone()))
    });
    Ok((band, unread))
}

impl ClockDevice for NodeClock {
    fn check_skip(&self, passage: ClockSkip) -> Result<(), Error> {
        self.check_before_change(passage.operation_name())?;
        self.clock
            .check_skip(passage.duration)
            .map_err(|why| refused(passage.operation_name(), why))
    }

    fn skip(
        &self,
        all: Vec<Arc<dyn ClockDevice>>,
        passage: ClockSkip,
    ) -> FaultFuture<'static, Result<(), Error>> {
        Box::pin(async move { skip(all, passage).await.map(drop) })
    }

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
