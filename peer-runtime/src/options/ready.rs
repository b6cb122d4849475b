//! The option `ready`, which defines when a program counts as started.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use peer_base::text::secrets;

use super::look::Look;
use super::values::Exec;
use crate::os::socket_file::{self, HAS_ABSTRACT_SOCKETS, abstract_socket_name};

mod check;
mod url;
mod url_parts;

pub(crate) use check::ReadyCheck;
pub(crate) use url::{HttpRequest, ReadyUrl, UrlHost};

/// The condition under which a [`program`](crate::StartOptions::program) counts as started.
///
/// The start waits for the condition for as long as [`wait_boot`](crate::StartOptions::wait_boot)
/// allows. If the program exits first, the start fails at once, and the error has the exit status
/// and the last output. Each restart waits for the condition again. `Tcp`, `Unix` and `Http` open a
/// connection, so use [`Line`](Self::Line) for a server that accepts only one.
///
/// A program that meets the condition just before it exits has started. Its last output always
/// counts. After exit status 0, open checks may finish, and `File`, `Probe` and `Check` are tried
/// once more, within 5 s in all.
///
/// A slow request or probe counts if it succeeds within that time. If one has no result after 5 s,
/// another begins beside it, and further ones follow at growing intervals. The calls of a
/// [`Check`](Self::Check) do not overlap.
///
/// This library checks the condition once before each start and restart, so that a server left over
/// from an earlier run is not mistaken for the new one. If the condition already holds, the start
/// fails with `ErrorKind::BadOption` and spawns nothing. [`File`](Self::File) is an exception: if
/// the file already exists, the start waits for it to change.
///
/// That check misses an earlier server that fails the first attempt and passes a later one, or that
/// opens the file again for each write. Ports from [`free_port`](crate::free_port) and paths in
/// [`own_dir`](crate::StartOptions::own_dir) rule that out.
///
/// Prefer [`Line`](Self::Line) if the server prints a line once it serves; the other conditions are
/// for servers that do not.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let script = "echo listening on 7000; exec cat";
/// let options = StartOptions::new()
///     .program("sh")
///     .args(["-c", script])
///     .input(Input::Fed);
/// let server = ct_peer!(options.ready(Ready::Line("listening"))).await?;
/// assert_eq!(server.state(), PeerState::Running);
/// server.stop().await?;
/// # Ok(()) }
/// ```
///
/// # Other hosts and networks
/// | condition | on another host | in a test network |
/// |---|---|---|
/// | `Tcp`, `Http` | 127.0.0.1 and `localhost` stand for the peer's address | the same, from inside its namespace |
/// | `Unix` | refused | works, except for abstract sockets |
/// | `File` | refused | works |
/// | `Probe` | runs there | runs in the peer's namespace |
/// | `Check`, `CheckIp` | runs in the test | runs in the test, as its other clients do |
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ready(pub(crate) ReadyCondition);

impl Ready {
    pub(crate) fn condition(&self) -> &ReadyCondition {
        &self.0
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReadyCondition {
    #[default]
    Spawned,
    Line(String),
    Tcp(SocketAddr),
    File(PathBuf),
    Probe(Exec),
    Unix(PathBuf),
    /// The URL and the expected status. If no status is given, any status from 200 to 299 is
    /// accepted.
    Http(ReadyUrl, Option<u16>),
    Check(ReadyCheck),
}

#[expect(
    non_snake_case,
    non_upper_case_globals,
    reason = "users write them like the variants of an enum"
)]
impl Ready {
    /// Ready as soon as the process runs. Unlike a program without the option `ready`, the program
    /// then counts as a server and not as a tool, so its exit with status 0 is a
    /// [warning](crate::Warning::Exit).
    pub const Spawned: Self = Self(ReadyCondition::Spawned);

    /// Ready when a line on standard output or standard error contains this text. The line need not
    /// be complete, and its colours do not matter.
    pub fn Line(text: impl Into<String>) -> Self {
        Self(ReadyCondition::Line(text.into()))
    }

    /// Ready when this port on 127.0.0.1 accepts a connection, which is then closed. For a peer on
    /// another host, the port is checked at [`Peer::ip`](crate::Peer::ip).
    ///
    /// Each test needs a port of its own: see [`free_port`](crate::free_port). Some servers listen
    /// before they have read their whole configuration; use [`Line`](Self::Line) or
    /// [`Check`](Self::Check) for those.
    ///
    /// The start fails with `ErrorKind::BadOption`, before it spawns anything, if another process
    /// already listens there.
    pub fn Tcp(port: u16) -> Self {
        Self::TcpAt(Ipv4Addr::LOCALHOST, port)
    }

    /// Like [`Tcp`](Self::Tcp), at another address.
    pub fn TcpAt(address: impl Into<IpAddr>, port: u16) -> Self {
        Self(ReadyCondition::Tcp(SocketAddr::new(address.into(), port)))
    }

    /// Ready when this file exists and was created or changed after the start began, so a file from
    /// an earlier run does not count. A relative path is resolved against the program's working
    /// directory. The file may still be empty.
    ///
    /// On Linux with glibc, if a process opened the file for writing before the start, changes are
    /// ignored until that process closes the file. If the file is a Unix socket, it must also
    /// accept a connection, as for [`Unix`](Self::Unix).
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let file = std::env::temp_dir().join(peer::random_name("ready"));
    /// let script = r#"echo "$$" > "$1"; exec sleep 1000"#;
    /// let options = StartOptions::new()
    ///     .program(("sh", ["-c", script, "sh"]))
    ///     .args([&file]);
    /// let server = ct_peer!(options.ready(Ready::File(&file))).await?;
    /// server.stop().await?;
    /// # std::fs::remove_file(file)?; Ok(()) }
    /// ```
    pub fn File(path: impl Into<PathBuf>) -> Self {
        Self(ReadyCondition::File(path.into()))
    }

    /// Ready when the probe `command` exits with status 0. Pass an executable, or a pair of an
    /// executable and its arguments. The probe runs repeatedly, with the peer's working directory
    /// and environment. Runs overlap only if one takes more than 5 s. If the start times out, its
    /// error includes the probe's last result.
    ///
    /// The probe also runs once before the peer is spawned, and must fail then; that run is killed
    /// after 5 s. So the probe should check once and exit, instead of waiting for the peer.
    pub fn Probe(command: impl Into<Exec>) -> Self {
        let command = command.into();
        // Mask any password in the arguments, because errors show the command.
        secrets::add_from_arguments(&command.args);
        Self(ReadyCondition::Probe(command))
    }

    /// Ready when the Unix socket at this path accepts a connection, which is then closed. A
    /// relative path is resolved against the program's working directory, and the path can have any
    /// length. A socket file from an earlier run does not count. On Linux, `"@name"` is an abstract
    /// socket.
    ///
    /// The start fails with `ErrorKind::BadOption` if another process already listens on the
    /// socket, if the peer runs on another host, or if the socket is abstract and the peer is in a
    /// test network.
    ///
    /// ```no_run
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let redis = StartOptions::new().program("redis-server").args([
    ///     "--port",
    ///     "0",
    ///     "--unixsocket",
    ///     "redis.sock",
    /// ]);
    /// ct_peer!(redis.own_dir(true).ready(Ready::Unix("redis.sock"))).await?;
    /// # Ok(()) }
    /// ```
    pub fn Unix(path: impl Into<PathBuf>) -> Self {
        Self(ReadyCondition::Unix(path.into()))
    }

    /// Ready when a GET request for this URL gets a status from 200 to 299. The request uses
    /// HTTP/1.1 and no proxy, and follows no redirect. If the start times out, its error includes
    /// the last status, and says if a request had no answer or if the port expects TLS or HTTP/2.
    ///
    /// The `http://` prefix is optional. The URL may contain `user:password@`, which is hidden in
    /// reports. `localhost` means 127.0.0.1 or `::1`. For a peer on another host or in a test
    /// network, `localhost` and 127.0.0.1 stand for [`Peer::ip`](crate::Peer::ip).
    ///
    /// The start fails with `ErrorKind::BadOption` if another process already listens on the port,
    /// if the scheme is `https`, or if the URL has a host name and the peer is in a test network.
    /// For TLS or HTTP/2, as on a gRPC port, use [`Tcp`](Self::Tcp), or [`Check`](Self::Check) with
    /// a client. `Check` can also send the request through a proxy that is already running.
    ///
    /// If the last request before the time-out got status 400 or a closed connection, the origin
    /// tries TLS and HTTP/2 on that port, so the failed start takes up to 2 s longer.
    ///
    /// ```no_run
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let port = peer::free_port()?;
    /// let health = Ready::Http(format!("http://localhost:{port}/health"));
    /// ct_peer!({ program: "mydb", args: ["--port", port], ready: health }).await?;
    /// # Ok(()) }
    /// ```
    pub fn Http(url: impl AsRef<str>) -> Self {
        Self(ReadyCondition::Http(ReadyUrl::new(url.as_ref()), None))
    }

    /// Like [`Http`](Self::Http), but the response must have exactly this status.
    ///
    /// ```
    /// let ready = peer::Ready::HttpStatus("localhost:9200", 401);
    /// assert_eq!(ready.to_string(), r#"HttpStatus("localhost:9200", 401)"#);
    /// ```
    pub fn HttpStatus(url: impl AsRef<str>, status: u16) -> Self {
        Self(ReadyCondition::Http(
            ReadyUrl::new(url.as_ref()),
            Some(status),
        ))
    }

    /// Ready when this async closure returns `true`, `Some` or `Ok`, by the rules of
    /// [`eventually`](crate::eventually): `Ok(false)` and `Some(false)` mean "not yet". The closure
    /// is called repeatedly during each start and restart. If the start times out, its error
    /// includes the closure's last error. If the closure panics, the start fails at once.
    ///
    /// The closure is also called once before the program is spawned, and must report "not ready"
    /// then. So it should check once and return, instead of waiting for the program. The calls may
    /// share a lock, so they do not overlap: a call is cancelled after 5 s, and each cancellation
    /// doubles that limit.
    ///
    /// Each call runs on its own thread of the test process, inside a tokio runtime that this
    /// library provides. So the closure may block, and the test needs no runtime. If the closure
    /// uses a client that starts its own runtime, run that client in `tokio::task::spawn_blocking`,
    /// and return the client's result, not that of the task:
    /// `async move || spawn_blocking(move || connect(port).is_ok()).await.unwrap()`. The thread
    /// belongs to no scope, so call [`priv_dir`](crate::priv_dir) and
    /// [`free_port`](crate::free_port) outside the closure.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let state = peer::priv_dir()?.join("state");
    /// let script = r#"echo leader > "$1"; exec sleep 1000"#;
    /// let options = StartOptions::new()
    ///     .program(("sh", ["-c", script, "sh"]))
    ///     .arg(&state);
    /// let is_leader = Ready::Check(async move || match std::fs::read_to_string(&state) {
    ///     Ok(role) if role == "leader\n" => Ok(()),
    ///     other => Err(format!("its role is {other:?}")),
    /// });
    /// ct_peer!(options.ready(is_leader)).await?;
    /// # Ok(()) }
    /// ```
    #[track_caller]
    pub fn Check<L: Look + 'static>(check: impl AsyncFn() -> L + Send + Sync + 'static) -> Self {
        Self(ReadyCondition::Check(ReadyCheck::without_ip(check)))
    }

    /// Like [`Check`](Self::Check), but the closure receives [`Peer::ip`](crate::Peer::ip). Use
    /// this for a peer in a container or in a test network, whose address the test does not know
    /// before the start.
    ///
    /// ```no_run
    /// use peer::prelude::*;
    /// # async fn ping(_: std::net::SocketAddr) -> std::io::Result<()> { Ok(()) }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let answers = Ready::CheckIp(async |ip| ping((ip, 7000).into()).await);
    /// ct_peer!({ on: peer::Host::docker("mydb"), program: "mydb", ready: answers }).await?;
    /// # Ok(()) }
    /// ```
    #[track_caller]
    pub fn CheckIp<L: Look + 'static>(
        check: impl AsyncFn(IpAddr) -> L + Send + Sync + 'static,
    ) -> Self {
        Self(ReadyCondition::Check(ReadyCheck::with_ip(check)))
    }
}

impl ReadyCondition {
    /// Whether this condition refers to the origin's machine, and so cannot be used for a peer on
    /// another host.
    pub(super) fn needs_this_machine(&self) -> bool {
        // 127.0.0.1 is an exception: for a peer on another host, the check uses the peer's address
        // instead.
        let is_other_loopback = |ip: IpAddr| ip.is_loopback() && ip != Ipv4Addr::LOCALHOST;
        match self {
            Self::Tcp(address) => is_other_loopback(address.ip()),
            Self::Http(url, _) => {
                let Ok(request) = &url.request else {
                    return false;
                };
                matches!(request.host, UrlHost::Ip(ip) if is_other_loopback(ip))
            }
            Self::File(_) | Self::Unix(_) => true,
            Self::Spawned | Self::Line(_) | Self::Probe(_) | Self::Check(_) => false,
        }
    }

    /// The reason why this condition can never hold, if there is an obvious one.
    pub(super) fn problem(&self) -> Option<&'static str> {
        match self {
            Self::Line(text) if text.is_empty() => Some(
                "the text is empty; if the start should not wait for any line, use \
                 `Ready::Spawned`",
            ),
            Self::Line(text) if text.contains('\n') => Some("a line cannot contain a line break"),
            Self::Tcp(address) if address.port() == 0 => {
                Some("write the port that the program listens on, not 0")
            }
            Self::Unix(_) if socket_file::REFUSAL.is_some() => socket_file::REFUSAL,
            Self::File(path) | Self::Unix(path) if path.as_os_str().is_empty() => {
                Some("the path is empty")
            }
            // This precedes the check for NUL bytes, because an abstract name may begin with one.
            Self::Unix(path) if abstract_socket_name(path).is_some() => {
                if HAS_ABSTRACT_SOCKETS {
                    None
                } else {
                    Some("only Linux has abstract sockets")
                }
            }
            Self::File(path) | Self::Unix(path)
                if path.as_os_str().as_encoded_bytes().contains(&0) =>
            {
                Some("it contains a NUL byte")
            }
            Self::Http(_, Some(..200 | 600..)) => Some("the status must be between 200 and 599"),
            Self::Http(url, _) => url.request.as_ref().err().copied(),
            Self::Probe(command) => command.problem(),
            _ => None,
        }
    }
}

/// The default is [`Ready::Spawned`].
impl Default for Ready {
    fn default() -> Self {
        Self::Spawned
    }
}

/// Shows the condition as it is written in Rust.
impl fmt::Display for Ready {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            ReadyCondition::Spawned => f.write_str("Spawned"),
            ReadyCondition::Line(text) => write!(f, "Line({text:?})"),
            ReadyCondition::Tcp(address) if address.ip() == Ipv4Addr::LOCALHOST => {
                write!(f, "Tcp({})", address.port())
            }
            ReadyCondition::Tcp(address) => write!(f, "TcpAt({address})"),
            ReadyCondition::File(path) => write!(f, "File({path:?})"),
            ReadyCondition::Probe(command) => write!(f, "Probe({command})"),
            ReadyCondition::Unix(path) => write!(f, "Unix({path:?})"),
            ReadyCondition::Http(url, None) => write!(f, "Http({url:?})"),
            ReadyCondition::Http(url, Some(status)) => write!(f, "HttpStatus({url:?}, {status})"),
            ReadyCondition::Check(check) if check.needs_ip => write!(f, "CheckIp({check})"),
            ReadyCondition::Check(check) => write!(f, "Check({check})"),
        }
    }
}
