//! Detects when a peer has finished starting. This applies to peers that are not nodes, called *programs* here, and to
//! nodes with the option `ready`.

use std::io;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::Error;
use peer_node::protocol::link::reader::Reader;
use tokio::task::JoinHandle;

use super::connection::{self, ConnectionContext, ConnectionEvent};
use super::handle::LaunchSpec;
use super::output::Source;
use crate::api::options::{Input, ReadyCondition};
use crate::diag::boot::BootPhase;
use crate::process::client::SpawnRequest;
use crate::process::host::HostConnection;

mod attempts;
mod check;
mod file;
mod http;
mod line;
mod look;
mod port;
mod probe;
mod socket;
#[cfg(test)]
mod tests;

use attempts::Attempts;
use line::Search;
use look::Look;

const SILENT: &str = "the program has printed nothing, and may buffer its output: make it flush (`stdbuf -oL`, \
    `python -u`). Otherwise, use `Ready::Tcp`, or raise `wait_boot` if the program is just slow";

#[derive(Debug)]
pub(super) struct Readiness {
    attempts: Attempts,
    found: Mutex<Found>,
}

/// The result of the latest readiness check.
#[derive(Debug, Default)]
struct Found {
    last: Option<String>,
    /// Why the program can never become ready, and a hint on what to change.
    problem: Option<(String, &'static str)>,
    has_printed: bool,
}

impl Readiness {
    /// Runs the checks that must happen before `request` is spawned. Returns `None` for a node without the option
    /// `ready`.
    pub(super) async fn before(
        launch_spec: &LaunchSpec,
        host: Option<&Arc<HostConnection>>,
        request: &SpawnRequest,
    ) -> Result<Option<Arc<Self>>, Error> {
        let LaunchSpec { options, owner, .. } = launch_spec;
        if options.program.is_none() && options.ready.is_none() {
            return Ok(None);
        }
        let mut attempts = Attempts::new(options, host.map(|host| &**host), request.current_dir.clone())?;
        attempts.rule_out_earlier_server(host, owner.until_ended().as_mut()).await?;
        Ok(Some(Arc::new(Self { attempts, found: Mutex::default() })))
    }

    /// Attaches the pipes of the program, and begins to check whether it is ready.
    pub(super) fn attach(
        self: &Arc<Self>,
        context: ConnectionContext,
        stdin: OwnedFd,
        stdout: Option<OwnedFd>,
        console: Option<OwnedFd>,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        if context.peer.identity.options.input == Input::Fed {
            context.peer.link.outbox.open(stdin)?;
        } else {
            context.peer.link.outbox.close();
            drop(stdin);
        }
        self.observe(context, stdout, console, tasks)
    }

    /// Starts tasks that forward the peer's output to its console and check whether the peer is ready.
    pub(super) fn observe(
        self: &Arc<Self>,
        context: ConnectionContext,
        stdout: Option<OwnedFd>,
        console: Option<OwnedFd>,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        let source = if stdout.is_some() { Source::Stderr } else { Source::Console };
        for (source, pipe) in [(Source::Console, stdout), (source, console)] {
            if let Some(pipe) = pipe {
                tasks.push(io_thread::spawn(Arc::clone(self).relay(context.clone(), source, Reader::new(pipe)?)));
            }
        }
        match &self.attempts.condition {
            ReadyCondition::Spawned => context.report(ConnectionEvent::Ready),
            ReadyCondition::Line(_) => {}
            _ => tasks.push(io_thread::spawn(Arc::clone(self).watch(context))),
        }
        Ok(())
    }

    /// Forwards the peer's output to its console. For `Ready::Line`, also searches the output for the awaited text.
    async fn relay(self: Arc<Self>, context: ConnectionContext, source: Source, reader: Reader) {
        let mut search = match &self.attempts.condition {
            ReadyCondition::Line(text) => Some(Search::new(text)),
            _ => None,
        };
        let seen = |bytes: &[u8]| {
            if search.is_some() {
                self.found.lock().has_printed = true;
            }
            if search.as_mut().is_some_and(|search| search.is_in(bytes)) {
                search = None;
                context.report(ConnectionEvent::Ready);
            }
        };
        connection::relay_console(Arc::clone(&context.peer), source, reader, context.ending.clone(), seen).await;
        // The output has ended without the awaited text. Record that for the error message, unless the output ended
        // because the origin is killing the peer.
        if search.is_some() && !context.peer.process.is_to_end() {
            self.found.lock().last = Some("it has closed its output".to_owned());
        }
    }

    /// Polls the condition until the program is ready or has exited. Polling is needed because no event reports this
    /// condition.
    async fn watch(self: Arc<Self>, context: ConnectionContext) {
        let (mut ending, begun) = (context.ending.clone(), Instant::now());
        let mut ended = pin!(io_thread::is_set(&mut ending));
        self.found.lock().last = Some("the first attempt has not finished".to_owned());
        loop {
            match self.attempts.look(ended.as_mut()).await {
                Look::Ready => return context.report(ConnectionEvent::Ready),
                Look::NotYet(last) => self.found.lock().last = Some(last),
                Look::Never { problem, hint } => {
                    context
                        .peer
                        .console
                        .note("`peer` stopped this program, because its option `ready` cannot be checked");
                    self.found.lock().problem = Some((format!("{problem}; the program was stopped"), hint));
                    return context.report(ConnectionEvent::Ended(Some(Reason::Stopped)));
                }
                Look::Ended => return,
            }
            tokio::select! {
                () = &mut ended => return,
                () = Deadline::after(self.attempts.pause(begun.elapsed())).passed() => {}
            }
        }
    }

    pub(super) fn phase(&self) -> BootPhase {
        let Found { last, problem, has_printed } = &*self.found.lock();
        let is_silent = matches!(self.attempts.condition, ReadyCondition::Line(_)) && !has_printed && last.is_none();
        let (problem, advice) = match problem {
            Some((problem, hint)) => (Some(problem.clone()), Some((*hint).to_owned())),
            None if is_silent => (None, Some(SILENT.to_owned())),
            None => (None, self.attempts.advice()),
        };
        BootPhase::Ready { waited_for: self.attempts.to_string(), last: last.clone(), problem, advice }
    }
}
