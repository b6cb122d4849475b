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
use peer_base::util::io_thread::{self, PendingFutures};
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{self, Deadline};
use peer_node::diag::error::Error;
use peer_node::protocol::link::reader::AsyncFdReader;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::calls::connection::{self, ConnectionContext, ConnectionEvent};
use crate::hosts::HostConnection;
use crate::options::{Input, ReadyCondition};
use crate::output::journal::OutputSource;
use crate::process::client::SpawnRequest;
use crate::state::boot_failure::BootPhase;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;

mod checker;
mod closure;
mod file;
mod findings;
mod http;
pub(crate) mod http_response;
mod line;
mod port;
pub(crate) mod port_holders;
mod probe;
mod protocol;
mod schedule;
mod status;
#[cfg(test)]
mod tests;
mod unix_socket;

use checker::ReadinessChecker;
use findings::{ReadinessFindings, ReadyAttemptHandle};
use line::OutputTextSearch;
use schedule::MIN_ANSWER_WAIT;
use status::{NotReadyReason, ReadyStatus};

#[derive(Debug)]
pub(crate) struct ReadinessMonitor {
    checker: ReadinessChecker,
    findings: Mutex<ReadinessFindings>,
    /// When the attempts began, on the clock of deadlines.
    started_at: OnceLock<Instant>,
    undisturbed_output: OnceLock<String>,
    /// The hint about a server of another test that had the same port when this start began.
    port_holder_hint: Option<String>,
}

impl ReadinessMonitor {
    /// Runs the checks that must happen before `request` is spawned. Returns `None` for a node
    /// without the option `ready`.
    pub(crate) async fn before_spawn(
        launch_spec: &LaunchSpec,
        host: Option<&Arc<HostConnection>>,
        request: &SpawnRequest,
    ) -> Result<Option<Arc<Self>>, Error> {
        let LaunchSpec { options, owner, .. } = launch_spec;
        if options.given.program.is_none() && options.given.ready.is_none() {
            return Ok(None);
        }
        let mut attempts = ReadinessChecker::new(
            options,
            host.map(|host| &**host),
            request.current_dir.clone(),
        )?;
        let port_holder = port_holders::port_in_use_hint(launch_spec);
        attempts
            .rule_out_earlier_server(host, port_holder.as_deref(), owner.until_ended().as_mut())
            .await?;
        let findings = Mutex::new(ReadinessFindings::new(&attempts));
        Ok(Some(Arc::new(Self {
            checker: attempts,
            findings,
            started_at: OnceLock::new(),
            undisturbed_output: OnceLock::new(),
            port_holder_hint: port_holder,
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
        self.start_monitoring(context, stdout, console, tasks)
    }

    /// Starts tasks that forward the peer's output to its console and check whether the peer is
    /// ready.
    pub(crate) fn start_monitoring(
        self: &Arc<Self>,
        context: ConnectionContext,
        stdout: Option<OwnedFd>,
        console: Option<OwnedFd>,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        let source = if stdout.is_some() {
            OutputSource::Stderr
        } else {
            OutputSource::Console
        };
        for (source, pipe) in [(OutputSource::Console, stdout), (source, console)] {
            if let Some(pipe) = pipe {
                tasks.push(io_thread::spawn(Arc::clone(self).forward_output(
                    context.clone(),
                    source,
                    AsyncFdReader::new(pipe)?,
                )));
            }
        }
        match &self.checker.condition {
            ReadyCondition::Spawned => context.report(ConnectionEvent::Ready),
            ReadyCondition::Line(_) => {}
            _ => tasks.push(io_thread::spawn(Arc::clone(self).poll_until_ready(context))),
        }
        Ok(())
    }

    /// Forwards the peer's output to its console. For `Ready::Line`, also searches the output for
    /// the awaited text.
    async fn forward_output(
        self: Arc<Self>,
        context: ConnectionContext,
        source: OutputSource,
        reader: AsyncFdReader,
    ) {
        let mut search = match &self.checker.condition {
            ReadyCondition::Line(text) => Some(OutputTextSearch::new(text)),
            _ => None,
        };
        let seen = |bytes: &[u8]| {
            let Some(is_found) = search.as_mut().map(|search| search.search_chunk(bytes)) else {
                return;
            };
            self.update_findings(|findings| findings.has_printed = true);
            if is_found {
                search = None;
                context.report(ConnectionEvent::Ready);
            }
        };
        connection::read_console(
            Arc::clone(&context.peer),
            source,
            reader,
            context.process_exited.clone(),
            seen,
        )
        .await;
        if search.is_some() {
            self.update_findings(|findings| {
                findings.last_failure = Some(NotReadyReason::new("it has closed its output"))
            });
        }
    }

    /// Polls the condition until the program is ready or has exited. Polling is needed because no
    /// event reports this condition.
    async fn poll_until_ready(self: Arc<Self>, context: ConnectionContext) {
        let (mut ending, mut open) = (context.process_exited.clone(), PendingFutures::new());
        loop {
            // Once the findings are concluded, no step is due.
            let next = self.update_findings(|findings| findings.schedule.next_step());
            let due = Deadline::at(next.and_then(|(due, _)| self.started_at().checked_add(due)));
            tokio::select! {
                biased;
                () = io_thread::wait_until_set(&mut ending) => {
                    // After a failure, a file or an answer may be left over, or come from another
                    // server.
                    if !self.is_concluded() && context.peer.process.exit_status().is_some_and(|it| it.success()) {
                        io_thread::within(Deadline::after(MIN_ANSWER_WAIT), self.check_after_exit(&mut open, &context)).await;
                    }
                    break;
                }
                Some((number, look)) = io_thread::next_completed(&mut open) => {
                    if let Some(Some(event)) = self.update_findings(|findings| self.finish_attempt(findings, number, look, &context)) {
                        context.report(event);
                        break;
                    }
                }
                () = due.wait() => {
                    let (now, begin) = (self.elapsed(), |number| self.begin_attempt(number, &mut open));
                    if let Some((_, step)) = next {
                        self.update_findings(|findings| findings.schedule.take_step(step, now, begin));
                    }
                }
            }
        }
        self.findings.lock().schedule.cancel_all();
        // Wait until the processes of the cancelled probes are gone.
        while io_thread::next_completed(&mut open).await.is_some() {}
    }

    /// Lets the open attempts finish, and then makes a last one if the condition can outlast the
    /// program.
    async fn check_after_exit(
        self: &Arc<Self>,
        open: &mut PendingFutures<(u64, ReadyStatus)>,
        context: &ConnectionContext,
    ) {
        use ReadyCondition::{Check, File, Probe};
        let mut last = None;
        loop {
            match io_thread::next_completed(open).await {
                Some((_, ReadyStatus::Ready)) => break,
                Some((_, ReadyStatus::Unclear(doubt))) => {
                    context.peer.incidents().raise_warning(doubt);
                    break;
                }
                Some(_) => {}
                None if last.is_none()
                    && matches!(self.checker.condition, File(_) | Probe(_) | Check(_)) =>
                {
                    last = Some(self.begin_attempt(u64::MAX, open));
                }
                None => return,
            }
        }
        context.report(ConnectionEvent::Ready);
    }

    /// Adds an attempt to `open`, and returns its handle.
    fn begin_attempt(
        self: &Arc<Self>,
        number: u64,
        open: &mut PendingFutures<(u64, ReadyStatus)>,
    ) -> ReadyAttemptHandle {
        let ((cancel, cancelled), readiness) = (oneshot::channel(), Arc::clone(self));
        let running = ReadyAttemptHandle {
            _cancel: cancel,
            probe_output: Arc::default(),
        };
        let printed = Arc::clone(&running.probe_output);
        open.push(Box::pin(async move {
            // The wait always fails, because the sender is only ever dropped.
            let interrupt = pin!(async { cancelled.await.unwrap_or_default() });
            (
                number,
                readiness.checker.check_once(&printed, interrupt).await,
            )
        }));
        running
    }

    /// Records the result of an attempt. Returns the event to report if that result ends the
    /// search.
    fn finish_attempt(
        &self,
        findings: &mut ReadinessFindings,
        number: u64,
        look: ReadyStatus,
        context: &ConnectionContext,
    ) -> Option<ConnectionEvent> {
        let now = self.elapsed();
        let is_recent =
            findings
                .schedule
                .finish_attempt(number, now, self.checker.retry_delay(now));
        match look {
            ReadyStatus::Ready => return Some(ConnectionEvent::Ready),
            ReadyStatus::Unclear(doubt) => {
                context.peer.incidents().raise_warning(doubt);
                return Some(ConnectionEvent::Ready);
            }
            ReadyStatus::Never { problem, hint } => {
                context.peer.console.note(
                    "`peer` stopped this program, because its option `ready` cannot be checked",
                );
                findings.permanent_failure =
                    Some((format!("{problem}; the program was stopped"), hint));
                return Some(ConnectionEvent::Ended(Some(Reason::Stopped)));
            }
            ReadyStatus::NotYet(miss) if is_recent => findings.last_failure = Some(miss),
            ReadyStatus::NotYet(_) | ReadyStatus::Interrupted => {}
        }
        None
    }

    /// Applies an observation to the findings, unless they are concluded.
    fn update_findings<T>(&self, observe: impl FnOnce(&mut ReadinessFindings) -> T) -> Option<T> {
        let mut findings = self.findings.lock();
        (!findings.is_concluded).then(|| observe(&mut findings))
    }

    /// Ends the search. Call it before acting on a program that is not ready, because anything that
    /// is observed afterwards may be an effect of that action.
    pub(crate) fn conclude(&self) {
        self.update_findings(|findings| findings.conclude(self.elapsed(), &self.checker));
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
            .last_failure
            .as_ref()
            .and_then(|last| last.wrong_protocol_suspect)
        else {
            return;
        };
        self.undisturbed_output
            .get_or_init(|| peer.console.last_lines());
        peer.console.note(&format!(
            "is not ready, so `peer` sends greetings to {at} to identify its protocol"
        ));
        if let Some((protocol, advice)) = self.checker.identify_protocol(at).await
            && let Some(last) = &mut self.findings.lock().last_failure
        {
            *last = NotReadyReason {
                hint: Some(advice),
                ..NotReadyReason::new(format!("{}\n{protocol}", last.description))
            };
        }
    }

    /// The last output before [`identify_protocol`](Self::identify_protocol) sent anything, if it
    /// did.
    pub(crate) fn undisturbed_output(&self) -> Option<String> {
        self.undisturbed_output.get().cloned()
    }

    /// Returns the hint about another test's server, if the program has printed that its address is
    /// in use.
    pub(crate) fn port_hint(&self, peer: &Incarnation) -> Option<&str> {
        let hint = self.port_holder_hint.as_deref()?;
        let output = peer.console.read_tail(false).text().to_lowercase();
        ["already in use", "address in use"]
            .iter()
            .any(|words| output.contains(words))
            .then_some(hint)
    }

    pub(crate) fn boot_phase(&self) -> BootPhase {
        self.findings.lock().boot_phase(&self.checker)
    }

    fn started_at(&self) -> Instant {
        *self.started_at.get_or_init(timeouts::now)
    }

    fn elapsed(&self) -> Duration {
        let begun = self.started_at();
        timeouts::now().saturating_duration_since(begun)
    }
}
