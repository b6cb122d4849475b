//! The handle with which a test calls, reads and controls a peer.

use std::ffi::OsString;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::process::ExitStatus;
use std::sync::{Arc, Weak};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::address;
use super::call::Call;
use super::handle::Handle;
use super::incarnation::Incarnation;
use super::line::Line;
use super::line_wait::{LinePattern, LineWait};
use super::send;
use super::spool::Loss;
use crate::api::barrier::Barrier;
use crate::api::codec::{self, Encoding};
use crate::api::mailbox::Recipient;
use crate::api::options::StartOptions;
use crate::api::verdict::Observation;
use crate::diag::error::Error;
use crate::diag::node_id::NodeId;
use crate::diag::state::PeerState;
use crate::protocol::registry::RemoteFn;
use crate::protocol::wire::message::Function;
use crate::util::mutex::Mutex;

/// A handle to a peer. Clones refer to the same peer, and dropping them does not stop it.
///
/// OTP's functions take the peer as their first argument; here they are methods.
///
/// ```
/// use peer::prelude::*;
/// #[remote]
/// fn sum(values: Vec<u64>) -> u64 { values.iter().sum() }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer: Peer = peer::start(()).await?;
/// assert_eq!(peer.call(sum, (vec![1, 2, 3],)).await?, 6);
/// peer.stop().await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Peer {
    pub(super) handle: Arc<Handle>,
}

impl Peer {
    /// Calls `function` on the node and returns its result. Mirrors OTP's `call/4,5`.
    ///
    /// The arguments are encoded at once, and sent when the returned future is first polled. It waits 5 s for the
    /// result, unless [`Call::timeout`] sets another limit. Calls run concurrently, in no particular order.
    ///
    /// # Errors
    /// - `is_panic` if the function panicked, with message, place and backtrace
    /// - `is_undef` if the function has no `#[remote]`, or if the node runs another build: use [`apply`](Self::apply)
    /// - `is_returned` if the function returned the error of a [`peer::Result`](crate::Result)
    /// - `is_timeout` if the result took too long
    /// - `is_noconnection`, at once, if the node is booting, stopping or down, or goes down during the call
    /// - `is_too_large` if the arguments or the result exceed `frame_limit`
    pub fn call<F, A, M>(&self, function: F, args: A) -> Call<F::Output>
    where
        F: RemoteFn<A, M>,
    {
        self.call_as(std::any::type_name::<F>(), function, args)
    }

    /// Like [`call`](Self::call), but reports name the call `shown`.
    pub(crate) fn call_as<F, A, M>(&self, shown: impl Into<Arc<str>>, function: F, args: A) -> Call<F::Output>
    where
        F: RemoteFn<A, M>,
    {
        // Only the name of its type is needed.
        let _ = function;
        let current = self.current();
        let frame = send::typed_call(&current, std::any::type_name::<F>(), &|out| F::encode(&args, out));
        Call::new(current, shown, frame, codec::from_postcard, F::to_message_pack)
    }

    /// Calls the function `name` of `module` on a node of any build, such as another executable. Mirrors the arguments
    /// of OTP's `call/4,5`.
    ///
    /// The type of the result must be known: write `let () = ...` for a function that returns nothing.
    ///
    /// # Errors
    /// The same as [`call`](Self::call), and `is_badarg`, with both signatures, if the node cannot decode the
    /// arguments. They travel as MessagePack, which does not distinguish `Some(None)` from `None`.
    ///
    /// In a node of Erlang or Elixir, arguments and result are terms. `exception` returns what the function raised.
    ///
    /// ```
    /// # mod admin { #[peer::remote] pub fn rows(table: String) -> usize { table.len() } }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let module = module_path!();
    /// let peer = peer::start(()).await?;
    /// let rows: usize = peer.apply(&format!("{module}::admin"), "rows", ("users",)).await?;
    /// assert_eq!(rows, 5);
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn apply<R, A>(&self, module: &str, name: &str, args: A) -> Call<R>
    where
        A: Serialize,
        R: DeserializeOwned,
    {
        let signature = format!("{name}{} -> {}", std::any::type_name::<A>(), std::any::type_name::<R>());
        let function = Function::Named { module, name, signature: &signature };
        let current = self.current();
        let frame = send::named_call(&current, function, &args);
        let decode = match send::names_encoding(&current) {
            Encoding::Term => crate::term::decode,
            _ => codec::from_message_pack,
        };
        Call::new(current, format!("{module}::{name}"), frame, decode, |result| Some(result.to_vec()))
    }

    /// Calls a function by module and name without waiting for its result, in a node of Erlang.
    ///
    /// Mirrors OTP's `cast/4`.
    ///
    /// ```no_run
    /// use peer::erlang::Erlang;
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = peer::start(StartOptions::new().erlang(Erlang::new())).await?;
    /// node.apply_cast("erlang", "halt", (3,));
    /// assert_eq!(node.gone().await, Reason::Exited(3));
    /// # Ok(()) }
    /// ```
    #[cfg(feature = "erlang")]
    pub fn apply_cast<A: Serialize>(&self, module: &str, name: &str, args: A) {
        let current = self.current();
        send::note_failure(
            &current,
            send::cast_named(&current, Function::Named { module, name, signature: "" }, &args),
        );
    }

    /// Runs a text in a node of Erlang, and returns its value: a text of Elixir if the node was started with
    /// [`Erlang::elixir`](crate::erlang::Erlang::elixir), otherwise of Erlang.
    ///
    /// # Errors
    /// `is_badarg` if the text is not valid, [`exception`](Error::exception) if it raises one, `is_timeout`.
    ///
    /// ```no_run
    /// use peer::erlang::Erlang;
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = peer::start(StartOptions::new().erlang(Erlang::new().elixir())).await?;
    /// assert_eq!(node.eval::<u32>("Enum.sum(1..4)").await?, 10);
    /// # node.stop().await?; Ok(()) }
    /// ```
    #[cfg(feature = "erlang")]
    pub fn eval<R: DeserializeOwned>(&self, code: impl Into<String>) -> super::erlang::Eval<R> {
        super::erlang::Eval::new(self.current(), code.into())
    }

    /// Calls `function` on the node, and does not wait for it. The console shows its errors. Mirrors OTP's `cast/4`.
    pub fn cast<F, A, M>(&self, function: F, args: A)
    where
        F: RemoteFn<A, M>,
    {
        let _ = function;
        let current = self.current();
        send::note_failure(&current, send::cast(&current, std::any::type_name::<F>(), &|out| F::encode(&args, out)));
    }

    /// Sends `message` to a mailbox of the node, by name or address. Messages from one task to one mailbox arrive in
    /// order. If a message cannot be sent, the console shows why. Mirrors OTP's `send/3`.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// async fn next() -> Option<String> { mailbox::<String>("inbox").recv().await.ok() }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(()).await?;
    /// peer.send("inbox", "hello".to_owned());
    /// assert_eq!(peer.call(next, ()).await?.as_deref(), Some("hello"));
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn send<M: Serialize>(&self, to: impl Into<Recipient>, message: M) {
        let current = self.current();
        send::note_failure(&current, send::message(&current, to.into().0, &message));
    }

    /// Waits at the barrier `name` of the scope that owns this peer. All peers of a scope share its barriers. Use it in
    /// tests that share the nodes of a group, and in nodes that have peers of their own.
    ///
    /// In the barriers of a group the origin takes no part, since several tests may share the nodes. It does if all
    /// participants use [`Barrier::parties`].
    pub fn barrier(&self, name: &str) -> Barrier {
        Barrier::new(name, Ok(self.handle.launch_spec().owner.clone()))
    }

    /// Returns the state of the peer, without waiting. Mirrors OTP's `get_state/1`.
    ///
    /// A test that reads `Down` has noticed the crash, which then does not fail it. To log the state, print the `Peer`
    /// with `{:?}`, which has no such effect.
    pub fn state(&self) -> PeerState {
        let current = self.current();
        let state = current.life.state();
        if matches!(state, PeerState::Down(_)) {
            current.observe(Observation::Reason);
        }
        state
    }

    /// Returns the full name of the node, `name@host`. Behind a prefix such as `ssh`, the host is `nohost` until the
    /// node has started. A node of Erlang can have another host in its cluster: call `erlang:node/0` there.
    pub fn node(&self) -> String {
        self.current().identity.node()
    }

    /// Returns the IP address at which the test and other nodes reach this peer: 127.0.0.1 on this machine, and an address
    /// of its host with the option [`on`](StartOptions::on) or `PEER_PLACEMENT`.
    ///
    /// The node gets the same address from [`node::ip`](crate::node::ip). The variable `PEER_IP` chooses another one, in
    /// the option `env` or on the host. Set it for a node behind an `exec` prefix, whose host the origin does not know.
    pub fn ip(&self) -> IpAddr {
        address::ip(&self.current())
    }

    /// Returns the address of a port of this peer, at its [`ip`](Self::ip).
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(()).await?;
    /// assert_eq!(peer.addr(7000).to_string(), "127.0.0.1:7000");
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn addr(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.ip(), port)
    }

    /// Returns the name of the node, the part before `@`.
    pub fn name(&self) -> &str {
        &self.handle.launch_spec().name
    }

    /// Returns the directory of the peer: what [`priv_dir`](crate::priv_dir) returns in it, and where it works with
    /// [`own_dir`](StartOptions::own_dir). The path leaves room for a Unix socket with a name of 20 bytes.
    ///
    /// # Errors
    /// The peer runs on another host, its scope has ended, or the directory cannot be made.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(()).await?;
    /// std::os::unix::net::UnixListener::bind(peer.priv_dir()?.join("admin.sock"))?;
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn priv_dir(&self) -> Result<std::path::PathBuf, Error> {
        if let Some(host) = address::other_host(&self.current()) {
            let what = format!("the directory is on {host}; call `peer::priv_dir()` in the node");
            return Err(Error::new(crate::diag::error::ErrorKind::Io, "priv_dir", what).on(self.node()));
        }
        self.handle.launch_spec().owner.make_short_dir(&self.id().name)
    }

    /// Returns the port with this name, from the `ports` of `#[peer_test]` or [of the start](StartOptions::ports). It
    /// stays the same over a restart.
    ///
    /// # Panics
    /// If the peer has no port with this name.
    #[track_caller]
    pub fn port(&self, name: &str) -> u16 {
        self.options().ports.get(name)
    }

    /// Returns the options that the peer was started with, or those of the last [`restart_with`](Self::restart_with).
    /// They include its name, and the host or endpoint that it got. A clone of them can be started again.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let old = peer::start(StartOptions::new().own_dir(true)).await?;
    /// old.stop().await?;
    /// let new = peer::start(old.options().clone().arg("--recover")).await?;
    /// assert_eq!(new.priv_dir()?, old.priv_dir()?);
    /// # new.stop().await?; Ok(()) }
    /// ```
    pub fn options(&self) -> &StartOptions {
        self.handle.launch_spec().repeatable.as_ref()
    }

    /// Returns the command line that its [`options`](Self::options) result in.
    pub fn command_line(&self) -> &[OsString] {
        &self.handle.launch_spec().command_line
    }

    /// Returns the id of the node's operating-system process, or `None` if the node runs on another host or in a
    /// container. With the option [`on`](StartOptions::on), [`signal`](Self::signal) works there, too.
    ///
    /// Behind a prefix, it is that of the prefix until the node has reported its own.
    pub fn os_pid(&self) -> Option<u32> {
        address::local_pid(&self.current())
    }

    /// Writes `bytes` to the standard input of the peer. It never waits for a reader.
    ///
    /// # Errors
    /// The peer was not started with [`Input::Fed`](crate::Input::Fed), or is not running.
    pub fn input(&self, bytes: impl AsRef<[u8]>) -> Result<(), Error> {
        send::feed(&self.current(), bytes.as_ref())
    }

    /// Ends the standard input of the peer: readers find the end of the file after what was written.
    ///
    /// # Errors
    /// The same as [`input`](Self::input).
    pub fn end_input(&self) -> Result<(), Error> {
        let current = self.current();
        current.observe(Observation::Output);
        send::feed_end(&current)
    }

    /// Returns what the peer and its children have printed so far, on standard output and standard error. The last
    /// element can be an incomplete line.
    ///
    /// Once the peer is [`gone`](Self::gone), the output is complete. After a [`restart`](Self::restart) it is empty
    /// again; [`all_output`](Self::all_output) has that of the earlier processes, too. [`Line::bytes`] has the exact bytes.
    ///
    /// Up to 2 GiB of a peer's output are kept, most of it in a file. This function reads it into memory;
    /// [`wait_for_line`](Self::wait_for_line) and [`next_line`](Self::next_line) do not.
    ///
    /// # Panics
    /// If a part of the output is lost: it exceeds that limit, or the file cannot be written. A thread that is already
    /// panicking gets one line that reports the loss.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let options = StartOptions::new().program("printf").args(["%s\n", "one", "two"]);
    /// let printf = peer::start(options).await?;
    /// assert_eq!(printf.gone().await, Reason::Exited(0));
    /// assert_eq!(printf.output(), ["one", "two"]);
    /// # Ok(()) }
    /// ```
    #[track_caller]
    pub fn output(&self) -> Vec<Line> {
        let current = self.current();
        current.observe(Observation::Output);
        self.whole(current.console.lines())
    }

    /// Returns what all processes of the peer have printed so far: the [`output`](Self::output) from before each
    /// [`restart`](Self::restart), and then the current one. A line never spans two processes.
    ///
    /// # Panics
    /// The same as `output`.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let echo = peer::start(StartOptions::new().program("echo").args(["up"])).await?;
    /// echo.gone().await;
    /// echo.restart().await?;
    /// echo.gone().await;
    /// assert_eq!(echo.output(), ["up"]);
    /// assert_eq!(echo.all_output(), ["up", "up"]);
    /// # Ok(()) }
    /// ```
    #[track_caller]
    pub fn all_output(&self) -> Vec<Line> {
        let current = self.current();
        current.observe(Observation::Output);
        self.whole(current.console.lines_of_all_processes())
    }

    /// Waits for the next line that the peer prints, and takes it: all clones of this handle return each line only
    /// once. It waits 5 s, unless [`LineWait::timeout`] sets another limit. See [`output`](Self::output) for what is
    /// kept.
    ///
    /// # Errors
    /// The same as [`wait_for_line`](Self::wait_for_line).
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let bc = peer::start(StartOptions::new().program("cat").input(Input::Fed)).await?;
    /// bc.input("one\ntwo\n")?;
    /// assert_eq!(bc.next_line().await?, "one");
    /// assert_eq!(bc.next_line().await?, "two");
    /// # bc.stop().await?; Ok(()) }
    /// ```
    pub fn next_line(&self) -> LineWait {
        let current = self.current();
        let reader = Arc::clone(&current.console.taken);
        LineWait::new(current, reader, None)
    }

    /// Waits for a line that contains a text, or for which a closure returns `true`, and returns the line. It begins
    /// with the first line of the process, unless [`LineWait::from_now`] skips the output so far. It waits 5 s, unless
    /// [`LineWait::timeout`] sets another limit. It takes no lines from [`next_line`](Self::next_line).
    ///
    /// A line of more than 4 MiB arrives in pieces. A text is also found across two pieces.
    ///
    /// # Errors
    /// `is_timeout` if the line took too long; `is_noproc`, at once, if the peer is down or goes down without printing
    /// it. Both show the last lines of the peer. It also fails if it reaches a part of the output that is lost.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let script = "echo listening on 127.0.0.1:7000; exec sleep 1000";
    /// let server = peer::start(StartOptions::new().program(("sh", ["-c", script]))).await?;
    /// let line = server.wait_for_line("listening on").await?;
    /// assert!(line.text().ends_with(":7000"));
    /// server.wait_for_line(|line: &str| line.split(':').count() == 2).await?;
    /// # server.stop().await?; Ok(()) }
    /// ```
    pub fn wait_for_line(&self, pattern: impl Into<LinePattern>) -> LineWait {
        let current = self.current();
        let reader = Arc::new(Mutex::new(current.console.reader()));
        LineWait::new(current, reader, Some(pattern.into()))
    }

    /// Returns how the process ended, even after [`stop`](Self::stop) or [`signal`](Self::signal). Returns `None` until
    /// the peer is down. Behind a prefix that keeps running, such as `ssh`, it is the status of the prefix.
    ///
    /// A test that reads the status expects it: a crash or a failed stop then does not fail the test.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::start(StartOptions::new().program(("sh", ["-c", "exit 3"]))).await?;
    /// peer.gone().await;
    /// assert_eq!(peer.exit_status().and_then(|status| status.code()), Some(3));
    /// # Ok(()) }
    /// ```
    pub fn exit_status(&self) -> Option<ExitStatus> {
        let current = self.current();
        current.life.is_down().then(|| {
            current.observe(Observation::ExitStatus);
            current.process.exit_status()
        })?
    }
}

impl Peer {
    /// The lines, if none is lost. With only a part of them, an assertion that a line is absent could pass by mistake.
    #[track_caller]
    fn whole(&self, lines: Result<Vec<Line>, Loss>) -> Vec<Line> {
        let problem = match lines {
            Ok(lines) => return lines,
            Err(loss) => format!("cannot return the output of node `{}`: {loss}", self.node()),
        };
        // A second panic would abort the process.
        assert!(std::thread::panicking(), "{problem}");
        vec![Line::new(format!("[peer] {problem}\n").into(), std::time::Duration::ZERO, false)]
    }

    /// Its label, and its name in its scope, which has its host if another peer has the same name.
    pub(crate) fn id(&self) -> &NodeId {
        &self.handle.launch_spec().id
    }

    #[cfg(feature = "faults")]
    pub(crate) fn has_disk(&self) -> bool {
        self.handle.launch_spec().disk.is_some()
    }

    /// The current process of the peer, which a restart replaces.
    pub(crate) fn current(&self) -> Arc<Incarnation> {
        self.handle.current()
    }

    /// Receives the unexpected exits of this peer from now on, across its restarts.
    #[cfg(feature = "faults")]
    pub(crate) fn exits(&self) -> tokio::sync::broadcast::Receiver<Arc<crate::api::unexpected_exit::UnexpectedExit>> {
        self.handle.launch_spec().exits.subscribe()
    }

    pub(crate) fn from_handle(handle: Arc<Handle>) -> Self {
        Self { handle }
    }

    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.handle, &other.handle)
    }

    pub(crate) fn weak(&self) -> Weak<Handle> {
        Arc::downgrade(&self.handle)
    }
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peer")
            .field("node", &self.node())
            .field("state", &self.current().life.state())
            .finish_non_exhaustive()
    }
}
