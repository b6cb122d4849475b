//! `ready`: when a program counts as started.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use super::kinds::Exec;

/// The condition under which a [`program`](crate::StartOptions::program) counts as started.
///
/// The start waits for it as long as [`wait_boot`](crate::StartOptions::wait_boot) says. If the program ends first, the
/// start fails at once, with the exit status and the last output.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let script = "echo listening on 7000; exec cat";
/// let options = StartOptions::new().program("sh").args(["-c", script]).input(Input::Fed);
/// let server = peer::start(options.ready(Ready::Line("listening"))).await?;
/// assert_eq!(server.state(), PeerState::Running);
/// server.stop().await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ready(pub(crate) ReadyCondition);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReadyCondition {
    #[default]
    Spawned,
    Line(String),
    Tcp(SocketAddr),
    File(PathBuf),
    Probe(Exec),
}

#[expect(non_snake_case, non_upper_case_globals, reason = "users write them like the variants of an enum")]
impl Ready {
    /// Ready as soon as the process runs.
    pub const Spawned: Self = Self(ReadyCondition::Spawned);

    /// Ready when a line on standard output or standard error contains this text. The line need not be complete,
    /// and its colours do not matter.
    pub fn Line(text: impl Into<String>) -> Self {
        Self(ReadyCondition::Line(text.into()))
    }

    /// Ready when this port of 127.0.0.1 accepts a connection, which is then closed. On another host, it is this port of
    /// [`Peer::ip`](crate::Peer::ip).
    ///
    /// Each test needs a port of its own: see [`free_port`](crate::free_port).
    ///
    /// The start fails with `is_bad_option`, before it spawns anything, if another process already listens there.
    pub fn Tcp(port: u16) -> Self {
        Self::TcpAt(Ipv4Addr::LOCALHOST, port)
    }

    /// Like [`Tcp`](Self::Tcp), at another address.
    pub fn TcpAt(address: impl Into<IpAddr>, port: u16) -> Self {
        Self(ReadyCondition::Tcp(SocketAddr::new(address.into(), port)))
    }

    /// Ready when this file exists and has changed since before the start: a file of an earlier run does not count. A
    /// relative path starts at the working directory of the program. The file may still be empty.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let file = std::env::temp_dir().join(peer::random_name("ready"));
    /// let script = r#"echo "$$" > "$1"; exec sleep 1000"#;
    /// let options = StartOptions::new().program(("sh", ["-c", script, "sh"])).args([&file]);
    /// let server = peer::start(options.ready(Ready::File(&file))).await?;
    /// server.stop().await?;
    /// # std::fs::remove_file(file)?; Ok(()) }
    /// ```
    pub fn File(path: impl Into<PathBuf>) -> Self {
        Self(ReadyCondition::File(path.into()))
    }

    /// Ready when this command ends with exit status 0: a program, or a pair of a program and its arguments. It runs
    /// repeatedly, one run at a time, in the directory and with the environment of the program. A run is killed after
    /// 5 s.
    pub fn Probe(command: impl Into<Exec>) -> Self {
        Self(ReadyCondition::Probe(command.into()))
    }
}

/// [`Ready::Spawned`].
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
            ReadyCondition::Tcp(at) if at.ip() == Ipv4Addr::LOCALHOST => write!(f, "Tcp({})", at.port()),
            ReadyCondition::Tcp(at) => write!(f, "TcpAt({at})"),
            ReadyCondition::File(path) => write!(f, "File({path:?})"),
            ReadyCondition::Probe(command) => write!(f, "Probe({command})"),
        }
    }
}
