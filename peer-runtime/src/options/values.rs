//! The value types of individual start options.

use std::ffi::{OsStr, OsString};
use std::fmt;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use peer_base::os::{self, exit_reason};
use peer_base::util::search_path::without_executable_suffix;
use peer_base::util::timeouts::format_duration;
use serde::{Deserialize, Serialize};

/// The control connection between origin and peer. When it closes, the peer ends.
///
/// Mirrors OTP's `connection()`. Unlike in OTP, the origin listens only on loopback if no address
/// is given.
///
/// The feature `erlang` adds a variant, and another crate of the build may turn that feature on. So
/// give a `match` on this type a `_` arm.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// for connection in [Connection::StandardIo, Connection::Tcp(0)] {
///     let peer = ct_peer!({ connection: connection }).await?;
///     peer.stop().await?;
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Connection {
    /// The node's standard input and output. The node can still print: the origin relays its
    /// output.
    #[doc(alias = "standard_io")]
    #[default]
    StandardIo,
    /// A TCP connection. The origin listens on this port of 127.0.0.1. Port 0 selects a free port.
    Tcp(u16),
    /// A TCP connection. The origin listens on this address and port. Port 0 selects a free port.
    TcpAt(IpAddr, u16),
    /// Erlang distribution. This process runs a hidden Erlang node, and the peer joins that node's
    /// cluster. Erlang and Rust nodes in the cluster can call each other. This works only for peers
    /// on this machine. The module `peer::erlang` has an example and the rules.
    ///
    /// Needs the feature `erlang`.
    #[cfg(erlang)]
    Distribution,
}

impl Connection {
    pub(crate) fn is_distribution(self) -> bool {
        // The variant `Distribution` exists only with the feature `erlang`.
        !matches!(self, Self::StandardIo | Self::Tcp(_) | Self::TcpAt(..))
    }
}

/// What happens when a peer goes down by itself, and so closes the control connection.
///
/// **Superseded by [`Peer::gone`](crate::Peer::gone).** Await that to expect a crash, because
/// setting `Stop` or `Continue` turns every unnoticed crash of the peer into a warning.
///
/// Mirrors OTP's `peer_down`. The policy also applies after [`Peer::kill`](crate::Peer::kill), but
/// then `Crash` does not fail the test.
///
/// ```
/// use peer::prelude::*;
/// let options = StartOptions::new().peer_down(PeerDown::Continue);
/// assert!(options.to_string().contains("peer_down: Continue"));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerDown {
    /// The peer is down, and [`Peer::stop`](crate::Peer::stop) fails with `ErrorKind::NoProc`. In
    /// OTP's terms, the control process that manages the peer ends too.
    #[default]
    Stop,
    /// The peer is down, but [`Peer::stop`](crate::Peer::stop) still succeeds. In OTP's terms, the
    /// control process that manages the peer keeps running.
    Continue,
    /// If the peer is linked, its test fails at once, with a report. That also holds for exit
    /// status 0, and even if the test reads the end. If the origin is not a test, the origin
    /// process exits.
    Crash,
}

/// What happens if a test passes, but a linked peer crashed and the test did not notice.
///
/// A peer *crashes* if it ends by a signal or with another exit status than 0, and the test did not
/// request that. A test that expects a crash awaits [`Peer::gone`](crate::Peer::gone). Use this
/// setting for a peer whose end does not matter, either as its start option or as
/// `#[peer_test(crashes = "report")]` for all peers of a test.
///
/// While a nemesis runs, `Nemesis::run` returns the crash of one of its nodes as an error. This
/// setting then applies only to failed stops.
///
/// ```
/// let options = peer::StartOptions::new().crashes(peer::Crashes::Report);
/// assert_eq!(options.to_string(), "{ crashes: Report }");
/// ```
///
/// # What counts as noticing a crash
/// The page "Crashes and warnings" of the book has the main rules. They also apply to a test that
/// skips, or that panics as it should. These are the remaining cases:
///
/// - A test that kills, signals or stops a peer, and then reads a different crash, gets a
///   [warning](crate::Warning::Crash). So does a test that sees a crash signal only in `state()`,
///   and then restarts or ends the peer.
/// - Only `exit_status()` after the stop expects a failed or unusual stop. A stop that needs
///   SIGKILL warns even then.
/// - The error of a barrier shows the crash to the test if the test waits there, or if a node waits
///   there in a call that the test waits for. The error of a `restart` whose new process crashes
///   counts as the error of a call.
/// - An error does not reach the test *in a history*. That means in the request of an operation,
///   between `invoke` and its outcome, or in a round of `clients`. While an operation is open, it
///   also covers the tasks and threads that the test has spawned, and so does the function that
///   finds a role for the nemesis.
/// - An error does not reach the test in an `end_per_*` hook or in the `Drop` of a fixture. The
///   `Drop` of a local variable belongs to the body of the test.
///
/// # A crash just before a request
/// A stop, kill or signal excuses an end only if it reached the process before the process began to
/// end. So each request first looks at the process. It waits up to 5 s if the process is exiting,
/// dumps core, runs the handler of a crash signal, or has just announced its death, for example
/// with a panic. A handler that has run for 5 s counts as a crash by its signal. If the process
/// survives what it has announced, the same report delays no further request.
///
/// Behind a wrapper script without `exec`, the request looks at the script. It still sees that a
/// node behind the script is exiting, but not a crash handler of the server, nor the end of a
/// program before the script ends.
///
/// A server may have begun to fail without printing anything yet. A kill can hide that crash, so
/// prefer a stop, which first waits until the server is idle. A stop can hide it, too, if the server
/// sleeps before it dies, or runs on macOS or another host.
///
/// The request misses a crash handler in these cases:
///
/// - The handler keeps returning without repairing its fault, gets no processor during the 5 s, uses
///   more than 8 MiB of stack, or has no unwinding information.
/// - The process is paused, or has stopped itself with SIGSTOP.
/// - With `PEER_TRACE=0`, the handler keeps computing, or has frame pointers and no `SA_ONSTACK`.
///   That setting can also wrongly report a crash of a program that handles such signals as a part
///   of its normal work.
///
/// # Guards
/// A peer may exit because a returning test has dropped the guard of another server.
/// [`PeerGuard`](crate::PeerGuard) says when that is only a warning.
///
/// # Peers that several tests share
/// The owner of a peer decides what fails for its crashes and other incidents:
///
/// - **A group:** its init hook fails, when the group ends. `strict`, `allow` and
///   `crashes = "ignore"` of a test also apply to what happens during that test.
/// - **A shared hook:** the same, and a crash also fails the tests during which it happens. Nextest
///   has no result for a hook, so there the hook's report fails the next test that ends while no
///   other test of the group runs.
/// - **A static, a doctest, or a test executable with its own `main`:** the run fails, with status
///   101, when it exits. The crash of a peer from [`start`](crate::start) is only a warning,
///   because that peer is not linked. `strict` and `allow` of `peer::main!` apply, and `allow` of a
///   test applies to what happens during that test. The test that starts the peer can allow `stop`
///   and `leak` for the stop at the exit.
/// - **A node:** the crash of its linked peer fails the node's test, unless the node notices it.
///   The option `crashes` of the node or of the test applies, too. The errors that no caller in the
///   node has received also reach the test. When the node stops, the test gets the first ten
///   warnings about the node's peers, such as a leak or an unusual stop. A node that is killed or
///   crashes reports neither these warnings nor a crash that is still in progress. The node's
///   output repeats that of its peers, so their panics count as its own. The warnings about a
///   node's own checks, such as `eventually`, do not reach the test.
/// - **An application that is no test executable:** a crash is only a warning, which the
///   application prints when it exits. Its peers are then killed without a stop.
///
/// Nothing shows which of several running tests has caused an incident. So it is silent only if all
/// of them expect it. If only some allow a warning, it is printed with the name of such a test, and
/// does not fail even a strict run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crashes {
    /// The crash fails the test. This is the default.
    Fail,
    /// The crash is a [warning](crate::Warning::Crash).
    Report,
    /// The crash is silent, as are all other ends, panics and crashed children. A sanitizer's
    /// report still warns.
    Ignore,
}

/// How [`Peer::stop`](crate::Peer::stop) stops a peer.
///
/// Mirrors OTP's `shutdown`. Time-outs must be at least 1 s, or [`UNLIMITED`](crate::UNLIMITED). A
/// process that still runs after the time-out is killed, together with its descendants.
///
/// A [`program`](crate::StartOptions::program) receives SIGTERM instead of the stop message that a
/// node receives. `Close` closes the program's standard input. A peer that is still booting, or is
/// not ready yet, is killed at once.
///
/// ```
/// use peer::prelude::*;
/// use std::time::Duration;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let options = StartOptions::new().shutdown(Shutdown::Graceful(Duration::from_secs(2)));
/// let peer = ct_peer!(options).await?;
/// peer.stop().await?;
/// # Ok(()) }
/// ```
///
/// # The usual ends of a stop
/// A stop usually ends with status 0, or with death by SIGTERM or by the signal of
/// `Shutdown::Signal`, also as a shell's status of 128 plus the signal. `nats-server` may also exit
/// with status 1. After `Close`, a node may exit with status 1 or die of SIGKILL.
///
/// Any other end is a [warning](crate::Warning::Stop), and so is a stop that needs SIGKILL. Death
/// by a crash signal, such as SIGSEGV or SIGABRT, fails the test. It is only a warning once a node
/// has begun to obey `Halt`, because `exit` runs the destructors of C libraries while other threads
/// still use them.
///
/// # The final stop
/// When a test ends, its peers stop in the reverse order of their first start, as under an OTP
/// supervisor. Peers that were started with `join!` stop together, as do the `nodes` of a test.
///
/// Unless the peer has the option `shutdown`, two more ends are usual in this stop: the kill after
/// the time-out, and an ordinary exit status with which a program answers SIGTERM, such as the
/// status 1 of pgbouncer. A status is not ordinary if it stands for a Rust panic (101) or a signal
/// (129 to 192), or if the program has died of an uncaught exception or of a sanitizer's report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Shutdown {
    /// Closes the control connection and returns at once.
    Close,
    /// The same as [`HaltWithin`](Self::HaltWithin) with a time-out of 5 s.
    #[default]
    Halt,
    /// Ends the node at once, without its stop hooks.
    HaltWithin(Duration),
    /// Runs the node's stop hooks, then ends the node. If the node runs its own `main` (see
    /// [`exec`](crate::StartOptions::exec)) and has no stop hooks, it gets SIGTERM instead, as it
    /// would in production. See [`node::on_stop`](crate::node::on_stop).
    ///
    /// During [`stop`](crate::Peer::stop) or [`restart`](crate::Peer::restart), a linked peer must
    /// exit within the time-out, either with status 0 or 143, or by SIGTERM. Otherwise the test
    /// fails, as it does after a crash. To let the test pass despite a failed stop, call
    /// [`exit_status`](crate::Peer::exit_status) after `stop`.
    ///
    /// The peers that still run at the end of the test are stopped in the same way. A failed stop
    /// is then only a [warning](crate::Warning::Stop), because the peer may depend on another one
    /// that has already ended. SIGSEGV, SIGBUS, SIGILL and SIGFPE still fail the test, and so does
    /// a death that the peer had announced before the stop.
    Graceful(Duration),
    /// Sends the signal to the process, and waits up to the given time-out for the process to exit.
    Signal(Signal, Duration),
}

impl fmt::Display for Shutdown {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Close => f.write_str("Close"),
            Self::Halt => f.write_str("Halt"),
            Self::HaltWithin(within) => write!(f, "HaltWithin({})", format_duration(*within)),
            Self::Graceful(within) => write!(f, "Graceful({})", format_duration(*within)),
            Self::Signal(signal, within) => {
                write!(f, "Signal({signal:?}, {})", format_duration(*within))
            }
        }
    }
}

/// A signal that [`Peer::signal`](crate::Peer::signal) or [`Shutdown::Signal`] sends to the process
/// of a peer.
///
/// For SIGSTOP and SIGCONT, use [`Peer::pause`](crate::Peer::pause) and
/// [`Peer::resume`](crate::Peer::resume), which also act on all descendants of the process.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let script = "trap 'echo bye; exit 3' INT; echo up; while :; do :; done";
/// let options = StartOptions::new()
///     .program(("sh", ["-c", script]))
///     .ready(Ready::Line("up"));
/// let peer =
///     ct_peer!(options.shutdown(Shutdown::Signal(Signal::Int, Duration::from_secs(5)))).await?;
/// peer.stop().await?;
/// assert_eq!(peer.output(), ["up", "bye"]);
/// assert_eq!(peer.exit_status().and_then(|status| status.code()), Some(3));
/// # Ok(()) }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Signal {
    /// SIGHUP: the terminal was closed. Many daemons reload their configuration.
    Hup,
    /// SIGINT: Ctrl-C.
    Int,
    /// SIGQUIT: Ctrl-Backslash.
    Quit,
    /// SIGKILL: ends the process, whatever it is doing. [`Peer::kill`](crate::Peer::kill) also
    /// waits until the process has exited.
    Kill,
    /// SIGUSR1.
    Usr1,
    /// SIGUSR2.
    Usr2,
    /// SIGTERM: asks the process to end, as service managers do.
    Term,
}

impl Signal {
    /// Says why this signal cannot be sent, if the system lacks it.
    pub(crate) fn missing_support(self) -> Option<String> {
        let is_missing = !exit_reason::can_send(self.number());
        is_missing.then(|| format!("{} has no signal {self}", os::SYSTEM_NAME))
    }

    pub(crate) fn number(self) -> i32 {
        match self {
            Self::Hup => exit_reason::HANG_UP,
            Self::Int => exit_reason::INTERRUPT,
            Self::Quit => exit_reason::QUIT,
            Self::Kill => exit_reason::KILL,
            Self::Usr1 => exit_reason::USER_1,
            Self::Usr2 => exit_reason::USER_2,
            Self::Term => exit_reason::TERMINATE,
        }
    }
}

/// Shows the name: `SIGTERM`.
impl fmt::Display for Signal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SIG{}", format!("{self:?}").to_uppercase())
    }
}

/// The source of a peer's standard input.
///
/// ```
/// use peer::prelude::*;
/// use std::io::BufRead;
/// #[remote]
/// fn line() -> Option<String> {
///     std::io::stdin().lock().lines().next()?.ok()
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer = ct_peer!({ input: peer::Input::Fed }).await?;
/// peer.input("yes\n")?;
/// assert_eq!(peer.call(line, ()).await?.as_deref(), Some("yes"));
/// peer.end_input()?;
/// assert_eq!(peer.call(line, ()).await?, None);
/// # peer.stop().await?; Ok(()) }
/// ```
///
/// The same works for a [`program`](crate::StartOptions::program):
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let cat = ct_peer!({ program: "cat", input: Input::Fed }).await?;
/// cat.input("yes\n")?;
/// cat.end_input()?;
/// assert_eq!(cat.gone().await, Reason::Exited(0));
/// # Ok(()) }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Input {
    /// Standard input is `/dev/null`: a read returns end-of-file.
    #[default]
    Empty,
    /// The test writes to standard input with [`Peer::input`](crate::Peer::input). A read blocks
    /// until the test has written.
    #[doc(alias = "piped")]
    Fed,
}

/// A program to execute, with leading arguments. Mirrors OTP's `exec()`.
///
/// ```
/// let exec = peer::Exec::from(("ssh", ["host", "/opt/mydb"]));
/// assert_eq!(exec.to_string(), r#"("ssh", ["host", "/opt/mydb"])"#);
/// assert_eq!(peer::Exec::from("mydb").to_string(), r#""mydb""#);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Exec {
    pub(crate) program: PathBuf,
    pub(crate) args: Vec<OsString>,
}

/// Programs that start a command on another machine or in a container.
const LAUNCHERS: [&str; 5] = ["ssh", "docker", "podman", "kubectl", "srun"];

impl Exec {
    /// The reason why this command can never be executed, if there is an obvious one.
    pub(super) fn problem(&self) -> Option<&'static str> {
        if self.program.as_os_str().is_empty() {
            return Some("the program is empty");
        }

        let has_nul = |word: &OsStr| word.as_encoded_bytes().contains(&0);
        if has_nul(self.program.as_os_str()) || self.args.iter().any(|arg| has_nul(arg)) {
            return Some("it contains a NUL byte");
        }
        None
    }

    /// Returns the program's name if it is one of the [`LAUNCHERS`]. Returns `None` for other
    /// wrapper commands, such as `env`, `nice`, `strace` or `sh`, which start the node on this
    /// machine.
    pub(crate) fn launcher(&self) -> Option<&'static str> {
        let name = without_executable_suffix(self.program.file_name()?.to_str()?);
        LAUNCHERS.into_iter().find(|launcher| name == *launcher)
    }
}

impl fmt::Display for Exec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.args.is_empty() {
            write!(f, "{:?}", self.program)
        } else {
            write!(f, "({:?}, {:?})", self.program, self.args)
        }
    }
}

macro_rules! exec_from {
    ($($path:ty),*) => { $(
        impl From<$path> for Exec {
            fn from(program: $path) -> Self {
                Self { program: program.into(), args: Vec::new() }
            }
        }
    )* };
}
exec_from!(
    &str, String, &String, &Path, PathBuf, &PathBuf, &OsStr, OsString
);

impl<P: Into<PathBuf>, I: IntoIterator<Item: Into<OsString>>> From<(P, I)> for Exec {
    fn from((program, args): (P, I)) -> Self {
        Self {
            program: program.into(),
            args: args.into_iter().map(Into::into).collect(),
        }
    }
}

/// The value of an environment variable of a peer, or its removal.
///
/// ```
/// use peer::{EnvValue, StartOptions};
/// StartOptions::new().env([
///     ("RUST_LOG", EnvValue::from("debug")),
///     ("LANG", EnvValue::Remove),
/// ]);
/// StartOptions::new().env([("RUST_LOG", Some("debug")), ("LANG", None)]);
/// StartOptions::new().env([("RUST_LOG", "debug")]);
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EnvValue {
    /// Sets the variable to this value.
    Set(OsString),
    /// Removes the variable, so that the peer does not inherit it.
    Remove,
}

impl<T: Into<EnvValue>> From<Option<T>> for EnvValue {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Remove, Into::into)
    }
}

macro_rules! env_from {
    ($($value:ty),*) => { $(
        impl From<$value> for EnvValue {
            fn from(value: $value) -> Self {
                Self::Set(OsString::from(value))
            }
        }
    )* };
}
env_from!(
    &str, String, &String, &OsStr, OsString, &Path, PathBuf, &PathBuf
);

/// Port names and port numbers, in declaration order.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct NamedPorts(pub Vec<(String, u16)>);

impl NamedPorts {
    /// Returns the port called `name`. Panics if the name is unknown, since that is a typo in the
    /// test.
    #[track_caller]
    pub fn get(&self, name: &str) -> u16 {
        let Some((_, port)) = self.0.iter().find(|(known, _)| known == name) else {
            let known: Vec<_> = self.0.iter().map(|(known, _)| known).collect();
            panic!(
                "this node has no port {name:?}: add the name to the option `ports`, which has \
                 {known:?}"
            )
        };
        *port
    }
}
