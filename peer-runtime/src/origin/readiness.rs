//! Finds out when a program, or a server with the option `ready`, is ready.

use std::fmt;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;

use super::connection::{self, ConnectionContext, ConnectionEvent};
use super::output::Source;
use crate::api::options::{Endpoint, Exec, Input, ReadyCondition, StartOptions};
use crate::diag::error::{BootPhase, Error};
use crate::diag::reason::Reason;
use crate::net;
use crate::process::client::Spawned;
use crate::process::host;
use crate::process::launch;
use crate::protocol::link::reader::Reader;
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::timeouts::Deadline;

mod file;
mod line;
mod port;
mod probe;

/// Between two checks whether a program is ready, where no event reports it: a file, a port.
const READY_AGAIN: Duration = Duration::from_millis(10);
/// From the end of a program's probe until the next one.
const PROBE_AGAIN: Duration = Duration::from_millis(50);
#[cfg(test)]
mod tests;

use file::Stamp;
use line::Search;
use port::connect;
use probe::Probed;

const SILENT: &str = "it has printed nothing, and may buffer its output: make it flush (`stdbuf -oL`, `python -u`), use \
    `Ready::Tcp`, or raise `wait_boot`";

#[derive(Debug)]
pub(super) struct Readiness {
    sign: ReadyCondition,
    /// The state of the file before the start.
    before: Option<Stamp>,
    found: Mutex<Found>,
}

/// The result of the latest attempt.
#[derive(Debug, Default)]
struct Found {
    last: Option<String>,
    /// Why it can never become ready.
    problem: Option<String>,
    has_printed: bool,
    /// What to change if it does not become ready.
    advice: Option<String>,
}

enum Look {
    Ready,
    NotYet(String),
    Never(String),
    /// The program has ended.
    Ended,
}

impl Readiness {
    /// Checks what must be known before the program is spawned. Returns `None` for a node without `ready`.
    pub(super) async fn before(options: &StartOptions) -> Result<Option<Arc<Self>>, Error> {
        if options.program.is_none() && options.ready.is_none() {
            return Ok(None);
        }
        let ready = options.ready.clone().unwrap_or_default();
        let mut before = None;
        match &ready.0 {
            ReadyCondition::File(path) => before = Stamp::of(&seen_from(options, path)).ok(),
            ReadyCondition::Tcp(at) if connect(options.endpoint(), *at).await.is_ok() => {
                let problem = format!("another process already listens on {at}");
                return Err(
                    Error::option("ready", &ready, problem).hint("stop that process, or give the program a free port")
                );
            }
            _ => {}
        }
        Ok(Some(Arc::new(Self { sign: ready.0, before, found: Mutex::default() })))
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

    /// Relays the output, and begins to check whether the peer is ready.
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
        match &self.sign {
            ReadyCondition::Spawned => context.report(ConnectionEvent::Ready),
            ReadyCondition::Line(_) => {}
            ReadyCondition::Tcp(_) | ReadyCondition::File(_) | ReadyCondition::Probe(_) => {
                tasks.push(io_thread::spawn(Arc::clone(self).watch(context)))
            }
        }
        Ok(())
    }

    /// Relays the console, and searches it for the text that makes the program ready.
    async fn relay(self: Arc<Self>, context: ConnectionContext, source: Source, reader: Reader) {
        let mut search = match &self.sign {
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
        // Not if the origin has ended the program, which closes the console, too.
        if search.is_some() && !context.peer.process.is_to_end() {
            self.found.lock().last = Some("it has closed its output".to_owned());
        }
    }

    /// Checks repeatedly until the program is ready or has ended, since no event reports it.
    async fn watch(self: Arc<Self>, context: ConnectionContext) {
        let mut ending = context.ending.clone();
        loop {
            match self.look(&context).await {
                Look::Ready => return context.report(ConnectionEvent::Ready),
                Look::NotYet(last) => self.found.lock().last = Some(last),
                Look::Never(problem) => {
                    context.peer.console.note("stopped, because its probe cannot run");
                    self.found.lock().problem = Some(problem);
                    return context.report(ConnectionEvent::Ended(Some(Reason::Stopped)));
                }
                Look::Ended => return,
            }
            let pause = if matches!(self.sign, ReadyCondition::Probe(_)) { PROBE_AGAIN } else { READY_AGAIN };
            tokio::select! {
                () = io_thread::is_set(&mut ending) => return,
                () = Deadline::after(pause).passed() => {}
            }
        }
    }

    async fn look(&self, context: &ConnectionContext) -> Look {
        let options = &context.peer.identity.options;
        let mut ending = context.ending.clone();
        match &self.sign {
            ReadyCondition::Spawned | ReadyCondition::Line(_) => Look::Ended,
            ReadyCondition::Tcp(at) => {
                let connected = tokio::select! {
                    () = io_thread::is_set(&mut ending) => None,
                    connected = connect(options.endpoint(), *at) => Some(connected),
                };
                match connected {
                    None => Look::Ended,
                    Some(Ok(())) => Look::Ready,
                    Some(Err(error)) => {
                        match options.endpoint() {
                            Some(endpoint) => self.check_loopback(endpoint, at.port()).await,
                            None => self.check_ipv6(*at).await,
                        }
                        Look::NotYet(format!("the last attempt to connect: {error}"))
                    }
                }
            }
            ReadyCondition::File(path) => match Stamp::of(&seen_from(options, path)) {
                Ok(stamp) if self.before.as_ref() == Some(&stamp) => {
                    Look::NotYet("the file has not changed since the program started".to_owned())
                }
                Ok(_) => Look::Ready,
                Err(error) => Look::NotYet(error.to_string()),
            },
            ReadyCondition::Probe(command) => match probe::run(self.spawn(context, command).await, &mut ending).await {
                Probed::Passed => Look::Ready,
                Probed::Failed(how) => Look::NotYet(format!("its last run: {how}")),
                Probed::Impossible(error) => {
                    Look::Never(format!("cannot execute the probe {command}: {error}; the program was stopped"))
                }
                Probed::Ended => Look::Ended,
            },
        }
    }

    /// Notes a listener on `::1`, where a server that binds `localhost` often is.
    async fn check_ipv6(&self, at: SocketAddr) {
        let (port, is_known) = (at.port(), self.found.lock().advice.is_some());
        if !is_known
            && at.ip() == Ipv4Addr::LOCALHOST
            && connect(None, (Ipv6Addr::LOCALHOST, port).into()).await.is_ok()
        {
            let advice = format!("[::1]:{port} has a listener: write `Ready::TcpAt(Ipv6Addr::LOCALHOST, {port})`");
            self.found.lock().advice = Some(advice);
        }
    }

    /// Notes a listener that nothing else in a network reaches.
    async fn check_loopback(&self, endpoint: Endpoint, port: u16) {
        let is_known = self.found.lock().advice.is_some();
        if !is_known && connect(Some(endpoint), (Ipv4Addr::LOCALHOST, port).into()).await.is_ok() {
            let advice = format!("it listens on its own 127.0.0.1:{port} only: make it listen on 0.0.0.0:{port}");
            self.found.lock().advice = Some(advice);
        }
    }

    async fn spawn(&self, context: &ConnectionContext, probe: &Exec) -> io::Result<Spawned> {
        let options = &context.peer.identity.options;
        let mut request = launch::beside(probe, options);
        net::enter(options, &mut request).await.map_err(io::Error::other)?;
        host::spawn_beside(options, request).await
    }

    pub(super) fn phase(&self) -> BootPhase {
        let Found { last, problem, has_printed, advice } = &*self.found.lock();
        let is_silent = matches!(self.sign, ReadyCondition::Line(_)) && !has_printed && last.is_none();
        let advice = if is_silent { Some(SILENT.to_owned()) } else { advice.clone() };
        BootPhase::Ready { waited_for: self.to_string(), last: last.clone(), problem: problem.clone(), advice }
    }
}

/// Shows what the start waits for.
impl fmt::Display for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.sign {
            ReadyCondition::Spawned => f.write_str("its process"),
            ReadyCondition::Line(text) => write!(f, "a line that contains {text:?}"),
            ReadyCondition::Tcp(at) => write!(f, "a listener on {at}"),
            ReadyCondition::File(path) => write!(f, "the file {path:?}"),
            ReadyCondition::Probe(command) => write!(f, "exit status 0 of the probe {command}"),
        }
    }
}

/// Resolves a path from the working directory of the program.
fn seen_from(options: &StartOptions, path: &Path) -> PathBuf {
    options.current_dir.as_ref().map_or_else(|| path.to_owned(), |dir| dir.join(path))
}
