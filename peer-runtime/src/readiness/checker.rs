//! Polls the `ready` conditions that cannot be awaited as an event, such as an open port. The
//! condition is also checked once before the peer is spawned, to detect a leftover server.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, fs, io};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{BOOT_TIMEOUT, Deadline, UNLIMITED};
use peer_base::util::{io_thread, setting};
use peer_node::diag::error::Error;

use super::file::PreexistingFile;
use super::http_response::{HttpStatus, HttpStatusError};
use super::schedule::{MIN_ANSWER_WAIT, ReadinessSchedule};
use super::status::{NotReadyReason, ReadyCheckInterrupt, ReadyStatus};
use super::{closure, http, port, probe, protocol, unix_socket};
use crate::faults::provider;
use crate::hosts::{self, HostConnection};
use crate::options::resolved::ResolvedOptions;
use crate::options::{Exec, HttpRequest, ReadyCondition, UrlHost, WaitBoot, abstract_socket_name};
use crate::output::tail::OutputTail;
use crate::process::client::SpawnRequest;
use crate::process::launch;
use crate::state::address;

/// Pause between two readiness checks, if each check puts little load on the program.
const SHORT_PAUSE: Duration = Duration::from_millis(10);
/// Pause between two readiness checks, if each check starts a process or may add a line to the
/// peer's log.
const LONG_PAUSE: Duration = Duration::from_millis(50);
/// One in this many failed connections is followed by a search for a listener at another address.
/// Most programs are ready before the first search.
const LISTENER_SEARCH_PERIOD: u32 = 5;
/// The status with which Go and nginx answer a plain request on a TLS port.
const BAD_REQUEST: u16 = 400;

#[derive(Debug)]
pub(super) struct ReadinessChecker {
    pub(super) condition: ReadyCondition,
    options: Arc<ResolvedOptions>,
    /// The working directory of the program, on its host.
    directory: Option<PathBuf>,
    preexisting_file: Option<PreexistingFile>,
    /// The hint about a listener at another address, once one was found.
    other_listener_hint: OnceLock<String>,
    failed_connections: AtomicU32,
}

impl ReadinessChecker {
    pub(super) fn new(
        options: &Arc<ResolvedOptions>,
        host: Option<&HostConnection>,
        directory: Option<PathBuf>,
    ) -> Result<Self, Error> {
        Ok(Self {
            condition: address::resolve_ready_condition(options, host)?,
            options: Arc::clone(options),
            directory,
            preexisting_file: None,
            other_listener_hint: OnceLock::new(),
            failed_connections: AtomicU32::new(0),
        })
    }

    /// Fails if the `ready` condition already holds although the program is not running yet. Call
    /// this before spawning the program.
    ///
    /// A probe or a closure cannot tell which server has answered it, so a leftover server would
    /// pass for the new one. `holder` is the hint that names that server, if it is known.
    pub(super) async fn rule_out_earlier_server(
        &mut self,
        host: Option<&Arc<HostConnection>>,
        holder: Option<&str>,
        interrupt: ReadyCheckInterrupt<'_>,
    ) -> Result<(), Error> {
        let (options, from) = (&self.options, self.options.endpoint());
        let refuse = |problem: String, hint: &str| {
            Err(Error::option(
                "ready",
                options.given.ready.clone().unwrap_or_default(),
                problem,
            )
            .hint(hint))
        };
        let taken = |at: &dyn fmt::Debug, other: &str| {
            let hint = format!("stop that process, or give the program {other}");
            refuse(
                format!("another process already listens on {at:?}"),
                holder.unwrap_or(&hint),
            )
        };
        let limit = self.boot_limit().min(MIN_ANSWER_WAIT);
        let interrupt = pin!(async {
            io_thread::within(Deadline::after(limit), interrupt)
                .await
                .unwrap_or_default()
        });
        let look = match &self.condition {
            ReadyCondition::Spawned | ReadyCondition::Line(_) => return Ok(()),
            ReadyCondition::Tcp(at) => {
                return port::connect(from, *at)
                    .await
                    .map_or(Ok(()), |_| taken(at, "a free port"));
            }
            // Reject any existing listener regardless of its current HTTP status, because it might
            // return the expected status later.
            ReadyCondition::Http(url, _) => {
                let Ok(request) = &url.request else {
                    return Ok(());
                };
                let connected = io_thread::within(
                    Deadline::after(MIN_ANSWER_WAIT),
                    http::connect(from, request),
                )
                .await;
                return connected
                    .and_then(Result::ok)
                    .map_or(Ok(()), |(at, _)| taken(&at, "a free port"));
            }
            ReadyCondition::Unix(path) if unix_socket::connect(&self.socket_path(path)).is_ok() => {
                return taken(&self.socket_path(path), "another path");
            }
            ReadyCondition::Unix(path) | ReadyCondition::File(path) => {
                self.preexisting_file = PreexistingFile::inspect(&self.resolve_path(path)).await;
                return Ok(());
            }
            ReadyCondition::Probe(command) => {
                let spawned = match (self.probe_request(command).await, host) {
                    // The peer's directory does not exist on the host yet, so the spawn must create
                    // it.
                    (Ok(request), Some(host)) => host.spawn(request, None, options.own_dir).await,
                    (Ok(request), None) => hosts::spawn_on_peer_host(options, request).await,
                    (Err(error), _) => Err(error),
                };
                match probe::wait_for_result(command, spawned, &Mutex::default(), interrupt).await {
                    // The probe cannot be executed yet. That is not an error, because the program
                    // may create the probe's executable.
                    ReadyStatus::Never { .. } => return Ok(()),
                    look => look,
                }
            }
            ReadyCondition::Check(check) => {
                unless_interrupted(interrupt, closure::call(check)).await
            }
        };
        match look {
            ReadyStatus::Ready | ReadyStatus::Unclear(_) => refuse(
                "the readiness check succeeds before the program has started, so it may be \
                 reaching an earlier server"
                    .to_owned(),
                holder.unwrap_or(
                    "stop that server, or give the program a free port; the `ready` check must not \
                     succeed while your program is not running",
                ),
            ),
            ReadyStatus::Never { problem, hint } => refuse(problem, hint),
            ReadyStatus::NotYet(_) | ReadyStatus::Interrupted => Ok(()),
        }
    }

    /// Makes one attempt, which has no time limit. A probe's output is collected in `printed`.
    pub(super) async fn check_once(
        &self,
        printed: &Mutex<OutputTail>,
        interrupt: ReadyCheckInterrupt<'_>,
    ) -> ReadyStatus {
        match &self.condition {
            ReadyCondition::Spawned | ReadyCondition::Line(_) => ReadyStatus::Interrupted,
            ReadyCondition::Tcp(at) => unless_interrupted(interrupt, self.check_port(*at)).await,
            ReadyCondition::Http(url, status) => match &url.request {
                Ok(request) => {
                    unless_interrupted(interrupt, self.check_url(request, *status)).await
                }
                // `verify` has already rejected an invalid URL.
                Err(_) => ReadyStatus::Interrupted,
            },
            ReadyCondition::File(path) => self.check_file(&self.resolve_path(path), false),
            ReadyCondition::Unix(path) if abstract_socket_name(path).is_some() => {
                connection_status(unix_socket::connect(path))
            }
            ReadyCondition::Unix(path) => self.check_file(&self.resolve_path(path), true),
            ReadyCondition::Check(check) => {
                unless_interrupted(interrupt, closure::call(check)).await
            }
            ReadyCondition::Probe(command) => {
                let spawned = async {
                    hosts::spawn_on_peer_host(&self.options, self.probe_request(command).await?)
                        .await
                };
                probe::wait_for_result(command, spawned.await, printed, interrupt).await
            }
        }
    }

    /// Returns the pause before the next attempt, given that the program has been starting for
    /// `elapsed`.
    pub(super) fn retry_delay(&self, elapsed: Duration) -> Duration {
        match self.condition {
            ReadyCondition::Probe(_) => LONG_PAUSE,
            ReadyCondition::Http(..) | ReadyCondition::Check(_) => {
                (elapsed / 4).clamp(SHORT_PAUSE, LONG_PAUSE)
            }
            _ => SHORT_PAUSE,
        }
    }

    pub(super) fn new_schedule<T>(&self) -> ReadinessSchedule<T> {
        ReadinessSchedule::new(
            self.boot_limit(),
            matches!(self.condition, ReadyCondition::Check(_)),
        )
    }

    fn boot_limit(&self) -> Duration {
        setting::extend_limit(match self.options.given.wait_boot {
            WaitBoot::For(limit) => limit,
            WaitBoot::Notify(_) => BOOT_TIMEOUT,
            WaitBoot::No => UNLIMITED,
        })
    }

    /// Describes an attempt that is still open.
    pub(super) fn describe_unanswered(&self) -> &'static str {
        match self.condition {
            ReadyCondition::Http(..) => "a request had no answer",
            ReadyCondition::Probe(_) => "a run of the probe had not finished",
            ReadyCondition::Check(_) => "a call of the closure had not returned",
            _ => "an attempt to connect had no answer",
        }
    }

    async fn check_port(&self, at: SocketAddr) -> ReadyStatus {
        let Err(error) = port::connect(self.options.endpoint(), at).await else {
            return ReadyStatus::Ready;
        };
        self.search_other_listener(
            at,
            &format!("`Ready::TcpAt(Ipv6Addr::LOCALHOST, {})`", at.port()),
        )
        .await;
        self.connection_failure_status(error)
    }

    async fn check_url(&self, request: &HttpRequest, awaited: Option<u16>) -> ReadyStatus {
        let (at, stream) = match http::connect(self.options.endpoint(), request).await {
            Ok(connected) => connected,
            Err(error) => {
                if let UrlHost::Ip(ip) = request.host {
                    self.search_other_listener((ip, request.port).into(), "`localhost` in the URL")
                        .await;
                }
                return self.connection_failure_status(error);
            }
        };
        ReadyStatus::NotYet(match http::get_status(stream, request).await {
            Ok(Ok(HttpStatus { code, .. }))
                if awaited.map_or(code / 100 == 2, |awaited| awaited == code) =>
            {
                return ReadyStatus::Ready;
            }
            Ok(Ok(status @ HttpStatus { code, .. })) => NotReadyReason {
                description: format!("the last status: {status}"),
                // Give no advice for a 5xx status, which is normal for a server that is still
                // starting.
                hint: (200..500).contains(&code).then(|| {
                    format!(
                        "correct the URL; if this HTTP status means that the server is ready, \
                         write `Ready::HttpStatus(url, {code})`"
                    )
                }),
                wrong_protocol_suspect: (code == BAD_REQUEST).then_some(at),
            },
            Ok(Err(reply)) => NotReadyReason {
                hint: Some(protocol::wrong_protocol_hint(&reply, at, &self.options)),
                ..NotReadyReason::new(format!("the last request: {reply}"))
            },
            Err(error) => NotReadyReason {
                wrong_protocol_suspect: Some(at),
                ..NotReadyReason::new(format!("the last request: {error}"))
            },
        })
    }

    /// Finds out which protocol the server at `at` expects instead of HTTP/1. Returns it with a
    /// hint.
    pub(super) async fn identify_protocol(
        &self,
        at: SocketAddr,
    ) -> Option<(HttpStatusError, String)> {
        let expected = protocol::identify(self.options.endpoint(), at).await?;
        let advice = protocol::wrong_protocol_hint(&expected, at, &self.options);
        Some((expected, advice))
    }

    fn connection_failure_status(&self, error: io::Error) -> ReadyStatus {
        ReadyStatus::NotYet(NotReadyReason {
            hint: self.other_listener_hint.get().cloned(),
            ..connection_failure(error)
        })
    }

    /// Records a hint for the user if the server listens on the right port but on the wrong
    /// address. Two cases are detected. A server that binds `localhost` often listens on `::1`. A
    /// peer in a test network may listen on its own loopback address, which the rest of the network
    /// cannot reach.
    async fn search_other_listener(&self, at: SocketAddr, for_ipv6: &str) {
        let (from, port) = (self.options.endpoint(), at.port());
        let is_due = self.failed_connections.fetch_add(1, Ordering::Relaxed)
            % LISTENER_SEARCH_PERIOD
            == LISTENER_SEARCH_PERIOD - 1;
        let (other, advice) = match from {
            _ if !is_due || self.other_listener_hint.get().is_some() => return,
            Some(_) => (
                (Ipv4Addr::LOCALHOST, port).into(),
                format!(
                    "the program listens on its own 127.0.0.1:{port} only: make it listen on \
                     0.0.0.0:{port}"
                ),
            ),
            None if at.ip() == Ipv4Addr::LOCALHOST => (
                (Ipv6Addr::LOCALHOST, port).into(),
                format!("[::1]:{port} has a listener: write {for_ipv6}"),
            ),
            None => return,
        };
        if port::connect(from, other).await.is_ok() {
            self.other_listener_hint.get_or_init(|| advice);
        }
    }

    fn check_file(&self, path: &Path, needs_socket: bool) -> ReadyStatus {
        let found = match fs::metadata(path) {
            Ok(found) => found,
            Err(error) => return ReadyStatus::not_yet(error.to_string()),
        };
        if let Some(doubt) = self
            .preexisting_file
            .as_ref()
            .and_then(|earlier| earlier.stale_reason(path, &found))
        {
            return ReadyStatus::not_yet(doubt);
        }
        match found
            .file_type()
            .is_socket()
            .then(|| unix_socket::connect(path))
        {
            None if needs_socket => ReadyStatus::not_yet("the file is not a socket"),
            // The socket may be meant for another user's clients. So unless the condition requires
            // a socket, the program counts as ready even if the origin has no permission to
            // connect.
            Some(Err(error))
                if !needs_socket && error.kind() == io::ErrorKind::PermissionDenied =>
            {
                ReadyStatus::Ready
            }
            connected => connected.map_or(ReadyStatus::Ready, connection_status),
        }
    }

    async fn probe_request(&self, command: &Exec) -> io::Result<SpawnRequest> {
        let current_dir = self.directory.clone();
        let mut request = SpawnRequest {
            current_dir,
            ..launch::helper_request(command, &self.options)
        };
        provider::enter_network(&self.options, &mut request)
            .await
            .map_err(io::Error::other)?;
        Ok(request)
    }

    /// Resolves a path relative to the program's working directory.
    fn resolve_path(&self, path: &Path) -> PathBuf {
        self.directory
            .as_deref()
            .unwrap_or(Path::new("."))
            .join(path)
    }

    fn socket_path(&self, path: &Path) -> PathBuf {
        if abstract_socket_name(path).is_some() {
            path.to_owned()
        } else {
            self.resolve_path(path)
        }
    }
}

async fn unless_interrupted(
    interrupt: ReadyCheckInterrupt<'_>,
    look: impl Future<Output = ReadyStatus>,
) -> ReadyStatus {
    tokio::select! {
        () = interrupt => ReadyStatus::Interrupted,
        look = look => look,
    }
}

fn connection_status(connected: Result<(), impl fmt::Display>) -> ReadyStatus {
    connected.map_or_else(
        |error| ReadyStatus::NotYet(connection_failure(error)),
        |()| ReadyStatus::Ready,
    )
}

fn connection_failure(error: impl fmt::Display) -> NotReadyReason {
    NotReadyReason::new(format!("the last attempt to connect: {error}"))
}

/// Describes the `ready` condition, for error messages about the peer's start.
impl fmt::Display for ReadinessChecker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.condition {
            ReadyCondition::Spawned => f.write_str("its process"),
            ReadyCondition::Line(text) => write!(f, "a line that contains {text:?}"),
            ReadyCondition::Tcp(at) => write!(f, "a listener on {at}"),
            ReadyCondition::File(path) => write!(f, "the file {path:?}"),
            ReadyCondition::Probe(command) => write!(f, "exit status 0 of the probe {command}"),
            ReadyCondition::Unix(path) => write!(f, "a listener on the Unix socket {path:?}"),
            ReadyCondition::Http(url, None) => write!(f, "a status from 200 to 299 of {url:?}"),
            ReadyCondition::Http(url, Some(status)) => write!(f, "the status {status} of {url:?}"),
            ReadyCondition::Check(check) => write!(f, "success of {check}"),
        }
    }
}
