//! Detects when a peer has finished starting. This applies to peers that are not nodes, called
//! *programs* here, and to nodes with the option `ready`.
//!
//! It may use `calls`, and the subjects before that one in `lib.rs`.
//! `control` acts on its result.

use std::io;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread::{self, Pending};
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{self, Deadline};
use peer_node::diag::error::Error;
use peer_node::protocol::link::reader::Reader;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::calls::connection::{self, ConnectionContext, ConnectionEvent};
use crate::hosts::HostConnection;
use crate::options::{Input, ReadyCondition};
use crate::output::journal::Source;
use crate::process::client::SpawnRequest;
use crate::state::boot_failure::BootPhase;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;

mod attempts;
mod check;
mod file;
mod findings;
mod http;
mod line;
mod port;
pub(crate) mod port_holders;
mod probe;
mod protocol;
pub(crate) mod response;
mod schedule;
mod socket;
mod status;
#[cfg(test)]
mod tests;

use attempts::Attempts;
use findings::{Findings, Running};
use line::Search;
use schedule::PATIENCE;
use status::{Miss, ReadyStatus};

#[derive(Debug)]
pub(crate) struct Readiness {
    attempts: Attempts,
    findings: Mutex<Findings>,
    /// When the attempts began, on the clock of deadlines.
    begun: OnceLock<Instant>,
    undisturbed: OnceLock<String>,
    /// The hint about a server of another test that had the same port when this start began.
    port_holder: Option<String>,
}

impl Readiness {
    /// Runs the checks that must happen before `request` is spawned. Returns `None` for a node
    /// without the option `ready`.
    pub(crate) async fn before(
        launch_spec: &LaunchSpec,
        host: Option<&Arc<HostConnection>>,
        request: &SpawnRequest,
    ) -> Result<Option<Arc<Self>>, Error> {
        let LaunchSpec { options, owner, .. } = launch_spec;
        if options.given.program.is_none() && options.given.ready.is_none() {
            return Ok(None);
        }
        let mut attempts = Attempts::new(
            options,
            host.map(|host| &**host),
            request.current_dir.clone(),
        )?;
        let port_holder = port_holders::hint(launch_spec);
        attempts
            .rule_out_earlier_server(host, port_holder.as_deref(), owner.until_ended().as_mut())
            .await?;
        let findings = Mutex::new(Findings::new(&attempts));
        Ok(Some(Arc::new(Self {
            attempts,
            findings,
            begun: OnceLock::new(),
            undisturbed: OnceLock::new(),
            port_holder,
        })))
    }

    /// Attaches the pipes of the program, and begins to check whether it is ready.
    pub(crate) fn attach(
        self: &Arc<Self>,
        context: ConnectionContext,
        stdin: OwnedFd,
        stdout: Option<OwnedFd>,
        console: Option<OwnedFd>,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        if context.peer.identity.options.given.input == Input::Fed {
            context.peer.link.outbox.open(stdin)?;
        } else {
            context.peer.link.outbox.close();
            drop(stdin);
        }
        self.observe(context, stdout, console, tasks)
    }

    /// Starts tasks that forward the peer's output to its console and check whether the peer is
    /// ready.
    pub(crate) fn observe(
        self: &Arc<Self>,
        context: ConnectionContext,
        stdout: Option<OwnedFd>,
        console: Option<OwnedFd>,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        let source = if stdout.is_some() {
            Source::Stderr
        } else {
            Source::Console
        };
        for (source, pipe) in [(Source::Console, stdout), (source, console)] {
            if let Some(pipe) = pipe {
                tasks.push(io_thread::spawn(Arc::clone(self).relay(
                    context.clone(),
                    source,
                    Reader::new(pipe)?,
                )));
            }
        }
        match &self.attempts.condition {
            ReadyCondition::Spawned => context.report(ConnectionEvent::Ready),
            ReadyCondition::Line(_) => {}
            _ => tasks.push(io_thread::spawn(Arc::clone(self).watch(context))),
        }
        Ok(())
    }

    /// Forwards the peer's output to its console. For `Ready::Line`, also searches the output for
    /// the awaited text.
    async fn relay(self: Arc<Self>, context: ConnectionContext, source: Source, reader: Reader) {
        let mut search = match &self.attempts.condition {
            ReadyCondition::Line(text) => Some(Search::new(text)),
            _ => None,
        };
        let seen = |bytes: &[u8]| {
            let Some(is_found) = search.as_mut().map(|search| search.is_in(bytes)) else {
                return;
            };
            self.record(|findings| findings.has_printed = true);
            if is_found {
                search = None;
                context.report(ConnectionEvent::Ready);
            }
        };
        connection::relay_console(
            Arc::clone(&context.peer),
            source,
            reader,
            context.ending.clone(),
            seen,
        )
        .await;
        if search.is_some() {
            self.record(|findings| findings.last = Some(Miss::new("it has closed its output")));
        }
    }

    /// Polls the condition until the program is ready or has exited. Polling is needed because no
    /// event reports this condition.
    async fn watch(self: Arc<Self>, context: ConnectionContext) {
        let (mut ending, mut open) = (context.ending.clone(), Pending::new());
        loop {
            // Once the findings are concluded, no step is due.
            let next = self.record(|findings| findings.schedule.next());
            let due = Deadline::at(next.and_then(|(due, _)| self.begun().checked_add(due)));
            tokio::select! {
                biased;
                () = io_thread::is_set(&mut ending) => {
                    // After a failure, a file or an answer may be left over, or come from another
                    // server.
                    if !self.is_concluded() && context.peer.process.exit_status().is_some_and(|it| it.success()) {
                        io_thread::within(Deadline::after(PATIENCE), self.look_after_exit(&mut open, &context)).await;
                    }
                    break;
                }
                Some((number, look)) = io_thread::next(&mut open) => {
                    if let Some(Some(event)) = self.record(|findings| self.finish(findings, number, look, &context)) {
                        context.report(event);
                        break;
                    }
                }
                () = due.passed() => {
                    let (now, begin) = (self.elapsed(), |number| self.begin(number, &mut open));
                    if let Some((_, step)) = next {
                        self.record(|findings| findings.schedule.take(step, now, begin));
                    }
                }
            }
        }
        self.findings.lock().schedule.cancel_all();
        // Wait until the processes of the cancelled probes are gone.
        while io_thread::next(&mut open).await.is_some() {}
    }

    /// Lets the open attempts finish, and then makes a last one if the condition can outlast the
    /// program.
    async fn look_after_exit(
        self: &Arc<Self>,
        open: &mut Pending<(u64, ReadyStatus)>,
        context: &ConnectionContext,
    ) {
        use ReadyCondition::{Check, File, Probe};
        let mut last = None;
        loop {
            match io_thread::next(open).await {
                Some((_, ReadyStatus::Ready)) => break,
                Some((_, ReadyStatus::Unclear(doubt))) => {
                    context.peer.incidents().raise(doubt);
                    break;
                }
                Some(_) => {}
                None if last.is_none()
                    && matches!(self.attempts.condition, File(_) | Probe(_) | Check(_)) =>
                {
                    last = Some(self.begin(u64::MAX, open));
                }
                None => return,
            }
        }
        context.report(ConnectionEvent::Ready);
    }

    /// Adds an attempt to `open`, and returns its handle.
    fn begin(self: &Arc<Self>, number: u64, open: &mut Pending<(u64, ReadyStatus)>) -> Running {
        let ((cancel, cancelled), readiness) = (oneshot::channel(), Arc::clone(self));
        let running = Running {
            _cancel: cancel,
            printed: Arc::default(),
        };
        let printed = Arc::clone(&running.printed);
        open.push(Box::pin(async move {
            // The wait always fails, because the sender is only ever dropped.
            let interrupt = pin!(async { cancelled.await.unwrap_or_default() });
            (number, readiness.attempts.look(&printed, interrupt).await)
        }));
        running
    }

    /// Records the result of an attempt. Returns the event to report if that result ends the
    /// search.
    fn finish(
        &self,
        findings: &mut Findings,
        number: u64,
        look: ReadyStatus,
        context: &ConnectionContext,
    ) -> Option<ConnectionEvent> {
        let now = self.elapsed();
        let is_recent = findings
            .schedule
            .finish(number, now, self.attempts.pause(now));
        match look {
            ReadyStatus::Ready => return Some(ConnectionEvent::Ready),
            ReadyStatus::Unclear(doubt) => {
                context.peer.incidents().raise(doubt);
                return Some(ConnectionEvent::Ready);
            }
            ReadyStatus::Never { problem, hint } => {
                context.peer.console.note(
                    "`peer` stopped this program, because its option `ready` cannot be checked",
                );
                findings.problem = Some((format!("{problem}; the program was stopped"), hint));
                return Some(ConnectionEvent::Ended(Some(Reason::Stopped)));
            }
            ReadyStatus::NotYet(miss) if is_recent => findings.last = Some(miss),
            ReadyStatus::NotYet(_) | ReadyStatus::Ended => {}
        }
        None
    }

    /// Applies an observation to the findings, unless they are concluded.
    fn record<T>(&self, observe: impl FnOnce(&mut Findings) -> T) -> Option<T> {
        let mut findings = self.findings.lock();
        (!findings.is_concluded).then(|| observe(&mut findings))
    }

    /// Ends the search. Call it before acting on a program that is not ready, because anything that
    /// is observed afterwards may be an effect of that action.
    pub(crate) fn conclude(&self) {
        self.record(|findings| findings.conclude(self.elapsed(), &self.attempts));
    }

    pub(crate) fn is_concluded(&self) -> bool {
        self.findings.lock().is_concluded
    }

    /// Finds out whether the server expects another protocol. This can disturb the program, so call
    /// it last before the kill that follows a time-out.
    pub(crate) async fn identify_protocol(&self, peer: &Incarnation) {
        let Some(at) = self
            .findings
            .lock()
            .last
            .as_ref()
            .and_then(|last| last.suspect)
        else {
            return;
        };
        self.undisturbed.get_or_init(|| peer.console.last_lines());
        peer.console.note(&format!(
            "is not ready, so `peer` sends greetings to {at} to identify its protocol"
        ));
        if let Some((protocol, advice)) = self.attempts.identify(at).await
            && let Some(last) = &mut self.findings.lock().last
        {
            *last = Miss {
                advice: Some(advice),
                ..Miss::new(format!("{}\n{protocol}", last.found))
            };
        }
    }

    /// The last output before [`identify_protocol`](Self::identify_protocol) sent anything, if it
    /// did.
    pub(crate) fn undisturbed_output(&self) -> Option<String> {
        self.undisturbed.get().cloned()
    }

    /// Returns the hint about another test's server, if the program has printed that its address is
    /// in use.
    pub(crate) fn port_hint(&self, peer: &Incarnation) -> Option<&str> {
        let hint = self.port_holder.as_deref()?;
        let output = peer.console.newest(false).text().to_lowercase();
        ["already in use", "address in use"]
            .iter()
            .any(|words| output.contains(words))
            .then_some(hint)
    }

    pub(crate) fn phase(&self) -> BootPhase {
        self.findings.lock().phase(&self.attempts)
    }

    fn begun(&self) -> Instant {
        *self.begun.get_or_init(timeouts::now)
    }

    fn elapsed(&self) -> Duration {
        let begun = self.begun();
        timeouts::now().saturating_duration_since(begun)
    }
}
