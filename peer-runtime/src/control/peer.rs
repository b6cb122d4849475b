//! The handle with which a test calls, reads and controls a peer.

use std::ffi::OsString;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::panic::Location;
use std::process::ExitStatus;
use std::sync::{Arc, Weak};

use peer_base::diag::node_id::NodeId;
use peer_base::util::mutex::Mutex;
use peer_node::api::barrier::Barrier;
use peer_node::api::codec::{self, Encoding};
use peer_node::api::mailbox::Recipient;
use peer_node::api::value::{self, Decoded, message_pack};
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::protocol::registry::RemoteFn;
use peer_node::protocol::wire::message::FunctionRef;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::line_wait::{LinePattern, LineWait, UnfinishedLines};
use crate::calls::call::{Call, DecodeReply, decode_typed};
use crate::calls::callee::Callee;
use crate::calls::send::{self, EncodeArguments};
use crate::calls::{changed_values, lost_errors};
use crate::link::pending_calls::CallName;
use crate::options::StartOptions;
use crate::output::journal::{OutputLoss, OutputSource};
use crate::output::line::Line;
use crate::state::handle::PeerHandle;
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::state::{address, catch_up};
use crate::verdicts::observation::Observation;

/// A handle to a peer. Clones refer to the same peer, and dropping them does not stop it.
///
/// The methods of this type correspond to the functions of OTP's `peer` module, which take the peer
/// as their first argument.
///
/// Only the process that has started a Rust node can call it. For calls from other processes, put
/// the node into an Erlang cluster with `Connection::Distribution`.
///
/// ```
/// use peer::prelude::*;
/// #[remote]
/// fn sum(values: Vec<u64>) -> u64 {
///     values.iter().sum()
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let peer: Peer = ct_peer!().await?;
/// assert_eq!(peer.call(sum, (vec![1, 2, 3],)).await?, 6);
/// peer.stop().await?;
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Peer {
    // The other crates reach the methods of `PeerHandle` through this field. As methods of `Peer`,
    // they would hide those of users' extension traits.
    #[doc(hidden)]
    pub handle: Arc<PeerHandle>,
}

impl Peer {
    /// Calls `function` on the node and returns its result. Mirrors OTP's `call/4,5`.
    ///
    /// The arguments are encoded at once, and sent when the returned future is first polled. It
    /// waits 5 s for the result, unless [`Call::timeout`] sets another limit. Calls run
    /// concurrently, in no particular order.
    ///
    /// `function` is any function, or a closure that captures nothing. It may be async, and need
    /// not return. To keep an object between calls, use [`hold`](Self::hold).
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = peer::ct_peer!().await?;
    /// let length = node.call(|text: String| text.len(), ("four".to_owned(),));
    /// assert_eq!(length.await?, 4);
    /// assert_eq!(node.call(size_of::<u64>, ()).await?, 8);
    /// # node.stop().await?; Ok(()) }
    /// ```
    ///
    /// # Closures
    /// Give the parameters of a closure their types, and pass each value that it needs as an
    /// argument. A closure that uses `?` can end with [`peer::ok`](crate::ok). Errors and reports
    /// name a closure by the source location of this call, so give `#[track_caller]` to a helper
    /// that passes closures on. If several closures of one function block their threads in one
    /// node, and are defined apart from their calls, a report can swap their names.
    ///
    /// A closure that captures a variable compiles, and is refused when the call is awaited. A
    /// captured value of the size zero and without a destructor is not noticed.
    ///
    /// Closures and functions without `#[remote]` run only in a node that has the test's own
    /// executable, and their code must not be in a shared library. `peer` recognizes that
    /// executable by the linker's build id and the size of its code, so do not give different
    /// builds one fixed `--build-id`.
    ///
    /// A synchronous function runs outside the node's tokio runtime. An async `#[remote]` function
    /// is a task of that runtime. Any other async function or closure has a thread of its own, with
    /// a `LocalSet` and the timers of that runtime. So its future need not be `Send`, and may block.
    /// [`Remote`](crate::Remote#blocking-code) says what that holds up.
    ///
    /// # Errors
    /// - `is_panic` if the function panicked, with the message, source location and backtrace
    /// - `is_undef` if a closure captures a variable, or if the node runs another build: use
    ///   [`apply`](Self::apply). Such a refusal is also a [warning](crate::Warning::Call).
    /// - `is_returned` if the function returned the error of a [`peer::Result`](crate::Result) or
    ///   an `anyhow::Result`, or a boxed error
    /// - `is_timeout` if the result took too long
    /// - `is_noconnection`, at once, if the node is booting, stopping or down, or goes down during
    ///   the call; [`is_unsent`](Error::is_unsent) tells these apart
    /// - the [kind](Error::kind) `TooLarge` if the arguments or the result exceed `frame_limit`
    /// - `is_badarg` if the type of an argument refuses its value in the node, and the kind `Codec`
    ///   if any other encoding or decoding fails; both errors have the message of the type
    ///
    /// # Values
    /// A value that survives a round trip through serde_json arrives equal. So do `Some(None)`,
    /// `Some(())`, 128-bit integers, NaN and maps with any keys. The same holds for casts,
    /// messages, shared functions and shared hooks.
    ///
    /// - A value may be nested 512 levels deep. Each sequence, map, struct, variant and `Some` is a
    ///   level, and so is the tuple of arguments.
    /// - Its encoding, which includes the names of all its fields, must fit into
    ///   [`frame_limit`](StartOptions::frame_limit), by default 64 MiB.
    /// - A tagged or flattened type refuses 128-bit integers.
    /// - The encoding is human-readable in serde's sense, so a type with two forms uses the one
    ///   that it has in JSON.
    /// - serde_json's `RawValue` arrives, but it cannot be read from a value of another type.
    ///
    /// # Values that change
    /// A type gets only what its own serde code keeps. If that code can read a value in several
    /// ways, a call takes the one that encodes to what was sent. If none does, the test gets a
    /// [warning](crate::Warning::Lost) that names the field. Typical causes are a `rename` for one
    /// direction beside `flatten` or `tag`, an untagged enum whose earlier variant fits, too, and a
    /// `default` other than the value that `skip_serializing_if` leaves out.
    ///
    /// If a number, a string or a `bool` has only become another one, the test gets a note, because
    /// a type may do that on purpose. It still gets a warning if a struct reads that field under
    /// another spelling, or if the field was left out.
    ///
    /// A mailbox and the result of [`apply`](Self::apply) cannot encode a value again, because
    /// their types need no `Serialize`. The arguments of `apply` may have other types than the
    /// parameters. In these three cases, `peer` finds the fields that the receiving type drops or
    /// guesses:
    ///
    /// | the receiving type | the test gets |
    /// |---|---|
    /// | drops `leaderId`, and reads `leader_id` | a warning |
    /// | drops a field, and may lack another one | a note |
    /// | drops a field, and has all that it reads | a note; nothing for a result of `apply`, or a message from another build to the test |
    /// | accepts an unknown variant, as with `#[serde(other)]` | a note |
    /// | is that of a mailbox, and matches a renamed field by its position | a note |
    ///
    /// A note fails no strict test. A `skip_deserializing` field of a plain struct is only a note
    /// in a call, too.
    ///
    /// These changes are not noticed:
    /// - A field that is never sent gets its default. That applies to `skip`, to
    ///   `skip_serializing`, and to a field that the other build does not have.
    /// - The type writes two variants of an untagged enum alike.
    /// - If a type writes something else each time, such as the age of an `Instant`, a call cannot
    ///   compare the value, and notices only as much as in the three cases above.
    /// - The type's own code changes the value, as with `deserialize_with`. A call notices that only
    ///   if it compares the value for another reason: some part of it is flattened, tagged,
    ///   untagged or a `serde_json::Value`, or has a name that its type does not read.
    /// - The `default` of a left-out field is compared only in a call, and up to 32 KiB.
    /// - In the three cases above, nothing is checked inside an internally tagged enum, an untagged
    ///   enum or a flattened field. So such a type can drop a field, bytes also fit a list of
    ///   numbers in an untagged enum, and an unknown `tag` can select the `other` variant.
    /// - In those cases, a struct that has a `flatten` field is checked only for one mistake, and
    ///   only in values up to 32 KiB: one of its own fields, with a name in snake case or camel
    ///   case, is missing, and another spelling of that name was sent. That is a warning even if a
    ///   flattened map, struct or enum takes that spelling.
    /// - Erlang terms are not checked, whether they are arguments, results or messages.
    /// - The MessagePack of [older releases](Self::apply) is checked only up to 32 KiB, and not at
    ///   all in the arguments from an older origin.
    /// - A node of another build than its origin reports only its first 1,024 warnings, and as many
    ///   notes.
    /// - In a mailbox, a variant whose `alias` is the name of a later variant can take that
    ///   variant's place, as in JSON.
    #[doc(alias("rpc", "erpc"))]
    #[track_caller]
    pub fn call<F, A, M>(&self, function: F, args: A) -> Call<F::Output>
    where
        F: RemoteFn<A, M>,
    {
        self.call_typed(Callee::of(function), &|out| Ok(F::encode(&args, out)?))
    }

    /// Like [`call`](Self::call), but `report_name` replaces the function's name in reports.
    #[doc(hidden)]
    pub fn call_as<F, A, M>(&self, report_name: CallName, function: F, args: A) -> Call<F::Output>
    where
        F: RemoteFn<A, M>,
    {
        let mut callee = Callee::of(function);
        callee.name = report_name;
        self.call_typed(callee, &|out| Ok(F::encode(&args, out)?))
    }

    fn call_typed<R>(&self, callee: Callee, encode: &EncodeArguments<'_>) -> Call<R>
    where
        R: Serialize + DeserializeOwned,
    {
        let current = self.current();
        let encoded = send::encode_typed_call(&current, &callee, encode);
        Call::new(current, callee.name, encoded, decode_typed)
    }

    /// Calls the function `name` in `module` on the node. The node may run any build, including a
    /// different executable. The parameters mirror OTP's `call/4,5`.
    ///
    /// The compiler must be able to infer the result type `R`. For a function that returns nothing,
    /// write `let () = ...`.
    ///
    /// `module` is the whole path, such as `"kv::store"` for `src/store.rs` of the crate `kv`. An
    /// executable contains the `#[remote]` functions of every crate that it uses. If `main.rs` uses
    /// nothing from your library, add `use mydb as _;` to it.
    ///
    /// Arguments and results are encoded with their field names, so that the two builds may differ.
    /// The same [values](Self::call) arrive as with `call`, if their types read the names that they
    /// write. `R` may have only some of the result's fields. `call` describes which other dropped
    /// fields are a warning or a note, and which are not noticed.
    ///
    /// A server that was built with release 5c6e9f81 or an older one gets MessagePack, which turns
    /// `Some(None)` and `Some(())` into `None`. The test gets a warning if it sends such a value,
    /// or a note if that is a field. It does not learn of one in a result or in a message of that
    /// server, nor of a field that the server drops. If such a server loses a message, only its
    /// output shows that.
    ///
    /// For a node that runs the test executable, prefer [`call`](Self::call), which the compiler
    /// checks.
    ///
    /// # Errors
    /// The same as [`call`](Self::call). In addition, `is_badarg` if the node cannot decode the
    /// arguments; this error shows the signatures of both the caller and the function.
    ///
    /// For an Erlang or Elixir node, the arguments and the result are Erlang terms. If the function
    /// raises an exception, the error's `exception` method returns it.
    ///
    /// ```
    /// # mod admin { #[peer::remote] pub fn rows(table: String) -> usize { table.len() } }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let module = module_path!();
    /// let peer = peer::ct_peer!().await?;
    /// let rows: usize = peer
    ///     .apply(&format!("{module}::admin"), "rows", ("users",))
    ///     .await?;
    /// assert_eq!(rows, 5);
    /// # peer.stop().await?; Ok(()) }
    /// ```
    #[track_caller]
    pub fn apply<R, A>(&self, module: &str, name: &str, args: A) -> Call<R>
    where
        A: Serialize,
        R: DeserializeOwned,
    {
        let signature = format!(
            "{name}{} -> {}",
            std::any::type_name::<A>(),
            std::any::type_name::<R>()
        );
        let function = FunctionRef::Named {
            module,
            name,
            signature: &signature,
        };

        let current = self.current();
        let encoding = send::named_call_encoding(&current);
        let encoded = send::encode_named_call(&current, function, encoding, &args);

        let name = CallName::new(format!("{module}::{name}"));
        // MessagePack is also the default for a peer whose build is unknown, and which gets no
        // call.
        if encoding == Encoding::MessagePack
            && current.link.hello.get().is_some()
            && let Some(change) = message_pack::change_on_writing(&args)
        {
            let subject = format!("an argument of {}", name.with_location());
            changed_values::warn(&current, &subject, &change);
        }

        // The caller chooses the fields that it wants from the result of another build.
        let decode: DecodeReply<R> = match encoding {
            Encoding::Value => |bytes| Ok(value::decode_by_name(bytes)?.allow_surplus()),
            Encoding::Term => |bytes| codec::from_term(bytes).map(Decoded::unchanged),
            _ => |bytes| codec::decode_message_pack(bytes).map(Decoded::allow_surplus),
        };
        Call::new(current, name, encoded, decode)
    }

    /// Calls a function in an Erlang node by module and name, without waiting for the result.
    ///
    /// Needs the feature `erlang`.
    ///
    /// Mirrors OTP's `cast/4`. If the function fails, the test gets no warning, and only the node's
    /// output shows it.
    ///
    /// ```no_run
    /// use peer::erlang::Erlang;
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = ct_peer!({ erlang: Erlang::new() }).await?;
    /// node.apply_cast("erlang", "halt", (3,));
    /// assert_eq!(node.gone().await, Reason::Exited(3));
    /// # Ok(()) }
    /// ```
    #[cfg(erlang)]
    #[track_caller]
    pub fn apply_cast<A: Serialize>(&self, module: &str, name: &str, args: A) {
        let current = self.current();
        let function = FunctionRef::Named {
            module,
            name,
            signature: "",
        };
        if let Err(error) = send::cast_named(&current, function, &args) {
            let cast_at = Location::caller().to_string();
            lost_errors::record_unsent(&current, &error, Some(&cast_at));
        }
    }

    /// Evaluates source code in an Erlang node, and returns its value. The code is Elixir if the
    /// node was started with [`Erlang::elixir`](crate::public::erlang::Erlang::elixir), and Erlang
    /// otherwise.
    ///
    /// Needs the feature `erlang`.
    ///
    /// # Errors
    /// `is_badarg` if the code is not valid; an error with an [`exception`](Error::exception) if
    /// the code raises an exception; `is_timeout` if the evaluation takes too long.
    ///
    /// ```no_run
    /// use peer::erlang::Erlang;
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = ct_peer!({ erlang: Erlang::new().elixir() }).await?;
    /// assert_eq!(node.eval::<u32>("Enum.sum(1..4)").await?, 10);
    /// # node.stop().await?; Ok(()) }
    /// ```
    #[cfg(erlang)]
    #[track_caller]
    pub fn eval<R: DeserializeOwned>(&self, code: impl Into<String>) -> crate::erlang::Eval<R> {
        crate::erlang::Eval::new(self.current(), code.into())
    }

    /// Calls `function` on the node without waiting for the result. If it cannot run or returns an
    /// `Err`, the test gets a [warning](crate::Warning::Lost) with the line of the cast. Mirrors
    /// OTP's `cast/4`.
    ///
    /// A stop and the end of the test give a cast that is computing 30 ms of CPU time to fail. They
    /// do not wait for a cast that sleeps or awaits something, and a kill waits for none. Its error
    /// is then never reported, so await a [`call`](Self::call) if the result matters.
    ///
    /// Like [`send`](Self::send), it returns no error if the node is down. Reports do not list a
    /// cast among the running calls.
    #[track_caller]
    pub fn cast<F, A, M>(&self, function: F, args: A)
    where
        F: RemoteFn<A, M>,
    {
        let callee = Callee::of(function);
        let current = self.current();
        let result = send::cast(&current, &callee, &|out| Ok(F::encode(&args, out)?));
        if let Err(error) = result {
            let cast_at = callee.name.location.to_string();
            lost_errors::record_unsent(&current, &error, Some(&cast_at));
        }
    }

    /// Sends `message` to a mailbox of the node, by name or address. Messages from one task to one
    /// mailbox arrive in order. If a message is lost, the test gets a
    /// [warning](crate::Warning::Lost). That has the line of the `send`, unless the message is lost
    /// in a node of another build. [`Mailbox`](crate::Mailbox) says which types to send, and what a
    /// misspelled name does. Mirrors OTP's `send/3`.
    ///
    /// ```
    /// use peer::prelude::*;
    /// #[remote]
    /// async fn next() -> Option<String> {
    ///     mailbox::<String>("inbox").recv().await.ok()
    /// }
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!().await?;
    /// peer.send("inbox", "hello".to_owned());
    /// assert_eq!(peer.call(next, ()).await?.as_deref(), Some("hello"));
    /// # peer.stop().await?; Ok(()) }
    /// ```
    #[track_caller]
    pub fn send<M: Serialize>(&self, to: impl Into<Recipient>, message: M) {
        let current = self.current();
        let sent_at = Location::caller().to_string();
        if let Err(error) = send::message(&current, to.into(), &message, &sent_at) {
            lost_errors::record_unsent(&current, &error, Some(&sent_at));
        }
    }

    /// Waits at the barrier `name` of the scope that owns this peer. All peers of a scope share the
    /// scope's barriers. Use this method in tests that share the nodes of a group, and in nodes
    /// that have peers of their own.
    ///
    /// By default, the barriers of a test group wait only for the group's nodes and not for the
    /// origin, because several tests may share those nodes. The origin does take part if all
    /// participants use [`Barrier::parties`], with a number that includes this test.
    pub fn barrier(&self, name: &str) -> Barrier {
        Barrier::new(name, Ok(self.handle.launch_spec().owner.clone()))
    }

    /// Returns the state of the peer. Mirrors OTP's `get_state/1`.
    ///
    /// **Superseded by [`gone`](Self::gone) for expecting a crash.** That method waits for the end,
    /// while this one excuses only a crash that has already happened.
    ///
    /// If the process has exited before this call, the state is `Down`. To give the reason, the
    /// call then blocks until `peer` has collected the exit. For a peer on another host, it costs a
    /// round trip. If that host does not answer within 5 s, the result is the last known state.
    ///
    /// If this method returns `Down`, the test counts as having noticed the crash, and the crash no
    /// longer fails the test. To log the state without that effect, print the `Peer` with `{:?}`.
    #[doc(alias = "get_state")]
    pub fn state(&self) -> PeerState {
        let current = self.current();
        catch_up::with_boot_blocking(&current);
        catch_up::with_exit_blocking(&current);

        let state = current.lifecycle.state();
        if matches!(state, PeerState::Down(_)) {
            current.observe(Observation::State);
        }
        state
    }

    /// Returns the full name of the node, `name@host`. If a wrapper command such as `ssh` starts
    /// the node, the host is `nohost` until the node has started. For a distributed Erlang node,
    /// this is its name in the cluster.
    pub fn node(&self) -> String {
        let current = self.current();
        catch_up::with_boot_blocking(&current);
        current.identity.node()
    }

    /// Returns the IP address at which the test and other nodes can reach this peer. This is
    /// 127.0.0.1 for a peer on this machine, and an address of the peer's host if the option
    /// [`on`](StartOptions::on) or `PEER_PLACEMENT` is set. [`Host`](crate::Host#addresses) lists
    /// the address for each kind of host.
    ///
    /// The node gets the same address from [`node::ip`](crate::node::ip). To choose a different
    /// address, set the variable `PEER_IP`, either in the option `env` or on the host. Set this
    /// variable if the option `exec` starts the node through a wrapper command such as `ssh`,
    /// because the origin does not know the host of such a node.
    pub fn ip(&self) -> IpAddr {
        address::ip(&self.current())
    }

    /// Returns the socket address that combines this peer's [`ip`](Self::ip) with `port`.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::ct_peer!().await?;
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

    /// Returns the peer's directory. This is the directory that [`priv_dir`](crate::priv_dir)
    /// returns inside the peer, and the peer's working directory if
    /// [`own_dir`](StartOptions::own_dir) is set. The path is short enough to hold a Unix socket
    /// with a 20-byte file name.
    ///
    /// # Errors
    /// Fails if the peer runs on another host, if its scope has ended, or if the directory cannot
    /// be created.
    ///
    /// ```
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = peer::ct_peer!().await?;
    /// std::os::unix::net::UnixListener::bind(peer.priv_dir()?.join("admin.sock"))?;
    /// # peer.stop().await?; Ok(()) }
    /// ```
    pub fn priv_dir(&self) -> Result<std::path::PathBuf, Error> {
        if let Some(host) = address::remote_host_name(&self.current()) {
            let message = format!(
                "the node's directory is on {host}; call `peer::priv_dir()` in the node itself"
            );
            return Err(Error::new(DetailedKind::Io, "priv_dir", message).on(self.node()));
        }
        self.handle
            .launch_spec()
            .owner
            .make_short_dir(&self.id().name)
    }

    /// Returns the port with this name, as declared in the `ports` of `#[peer_test]` or [in the
    /// start options](StartOptions::ports). The port stays the same across restarts.
    ///
    /// # Panics
    /// If the peer has no port with this name.
    #[track_caller]
    pub fn port(&self, name: &str) -> u16 {
        self.options().ports.get(name)
    }

    /// Returns the options that the peer was started with, or the options of the last
    /// [`restart_with`](Self::restart_with). They include the peer's name and the host or endpoint
    /// that was assigned to it. A clone of these options can be used for another start, after this
    /// peer has ended or under another name.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let old = ct_peer!({ own_dir: true }).await?;
    /// old.stop().await?;
    /// let new = ct_peer!(old.options().clone().arg("--recover")).await?;
    /// assert_eq!(new.priv_dir()?, old.priv_dir()?);
    /// # new.stop().await?; Ok(()) }
    /// ```
    pub fn options(&self) -> &StartOptions {
        &self.handle.launch_spec().options.given
    }

    /// Returns the command line that is derived from the peer's [`options`](Self::options). That of
    /// an Erlang node has values that change at each restart, such as the origin's port; the result
    /// has those of the first start with these options.
    pub fn command_line(&self) -> &[OsString] {
        let launch_spec = self.handle.launch_spec();
        let spawned = launch_spec.spawned_command_line.get();
        spawned.unwrap_or(&launch_spec.command_line)
    }

    /// Returns the id of the node's operating-system process, or `None` if the node runs on another
    /// host or in a container. [`signal`](Self::signal) still works for such a node if it was
    /// started with the option [`on`](StartOptions::on).
    ///
    /// If a wrapper command starts the node, this is the id of the wrapper's process until the node
    /// has reported its own id.
    #[doc(alias("id", "pid"))]
    pub fn os_pid(&self) -> Option<u32> {
        let current = self.current();
        catch_up::with_boot_blocking(&current);
        address::local_pid(&current)
    }

    /// Writes `bytes` to the standard input of the peer. Never waits for the peer to read them.
    ///
    /// # Errors
    /// Fails if the peer was not started with [`Input::Fed`](crate::Input::Fed), or is not running.
    #[doc(alias("stdin", "write_all"))]
    pub fn input(&self, bytes: impl AsRef<[u8]>) -> Result<(), Error> {
        send::write_input(&self.current(), bytes.as_ref())
    }

    /// Closes the standard input of the peer. The peer reads end-of-file after the bytes that were
    /// already written.
    ///
    /// # Errors
    /// The same as [`input`](Self::input).
    pub fn end_input(&self) -> Result<(), Error> {
        let current = self.current();
        // For the verdict on the exit status of a tool, this counts like reading its output.
        current.observe(Observation::Output);
        send::close_input(&current)
    }

    /// Returns what the peer and its children have printed so far, on standard output and standard
    /// error. The last element can be an incomplete line.
    ///
    /// The result has everything that was written before this call, so a test can assert that a
    /// line is absent. For a peer with the option [`on`](StartOptions::on), that costs a round trip
    /// to its host. The result lacks text that the program still holds in a buffer of its own, or
    /// that a wrapper command such as `ssh` has not passed on yet.
    ///
    /// Once the peer is [`gone`](Self::gone), the output is complete. After a
    /// [`restart`](Self::restart), the output starts empty again; [`all_output`](Self::all_output)
    /// also includes the output of the earlier processes. [`Line::bytes`] returns the exact bytes.
    ///
    /// This function reads all output into memory; [`wait_for_line`](Self::wait_for_line) and
    /// [`next_line`](Self::next_line) do not.
    ///
    /// # Panics
    /// If part of the output was lost, as described below. If the calling thread is already
    /// panicking, the function instead returns a single line that reports the loss.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let options = StartOptions::new()
    ///     .program("printf")
    ///     .args(["%s\n", "one", "two"]);
    /// let printf = ct_peer!(options).await?;
    /// assert_eq!(printf.gone().await, Reason::Exited(0));
    /// assert_eq!(printf.output(), ["one", "two"]);
    /// # Ok(()) }
    /// ```
    ///
    /// # How much is kept
    /// Up to 2 GiB of a peer's output are kept, over all its restarts. The newest 1 to 2 MiB are in
    /// memory. The rest is in a file without a name, beside the directories of the tests, and lasts
    /// as long as the `Peer` and its test. The report of a failed test has only the newest output
    /// of each peer. If the file cannot be written, that output has a gap of about 2 MiB.
    ///
    /// Output is lost beyond that limit, and if the file cannot be written: less than 64 MiB of the
    /// disk are free, or `ulimit -f` forbids it. The beginning and the newest 1 MiB are then kept.
    /// A loss is never silent:
    ///
    /// | method | if it needs a part that is lost |
    /// |---|---|
    /// | `output`, `all_output` | It panics, and says why the part is lost. |
    /// | `wait_for_line`, `wait_for_output` | It fails at once. With `from_now`, it needs only what follows. |
    /// | `next_line` | It fails once, and then continues behind the loss. |
    #[doc(alias("stdout", "stderr", "wait_with_output"))]
    #[track_caller]
    pub fn output(&self) -> Vec<Line> {
        let current = self.current();
        current.observe(Observation::Output);
        catch_up::with_output_blocking(&current);
        self.expect_complete_output(current.console.lines())
    }

    /// Returns everything that the peer has printed so far: the [`output`](Self::output) from
    /// before each [`restart`](Self::restart), followed by the output of the current process. A
    /// line never spans two processes.
    ///
    /// # Panics
    /// The same as `output`.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let echo = ct_peer!({ program: "echo", args: ["up"] }).await?;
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
        catch_up::with_output_blocking(&current);
        self.expect_complete_output(current.console.lines_of_all_processes())
    }

    /// Waits for the next line that the peer prints, and consumes it. Each line is returned only
    /// once, even across clones of this handle. Waits 5 s, unless [`LineWait::timeout`] sets
    /// another limit. See [`output`](Self::output) for how much output is kept.
    ///
    /// To wait for a certain line, use [`wait_for_line`](Self::wait_for_line).
    ///
    /// # Errors
    /// The same as [`wait_for_line`](Self::wait_for_line).
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let bc = ct_peer!({ program: "cat", input: Input::Fed }).await?;
    /// bc.input("one\ntwo\n")?;
    /// assert_eq!(bc.next_line().await?, "one");
    /// assert_eq!(bc.next_line().await?, "two");
    /// # bc.stop().await?; Ok(()) }
    /// ```
    #[doc(alias("read_line", "lines"))]
    pub fn next_line(&self) -> LineWait {
        let current = self.current();
        let reader = Arc::clone(&current.console.next_line_reader);
        LineWait::new(current, reader, None, UnfinishedLines::AwaitRest)
    }

    /// Waits for a line that contains the given string, or for which the given closure returns
    /// `true`, and returns that line. The search begins at the first line of the current process,
    /// unless [`LineWait::from_now`] skips the output so far. Waits 5 s, unless
    /// [`LineWait::timeout`] sets another limit. The search does not consume lines, so
    /// [`next_line`](Self::next_line) still returns them. A second wait finds the same line again,
    /// so use `next_line` to count lines.
    ///
    /// A line longer than 4 MiB is delivered in pieces. A string pattern is found even if it spans
    /// two pieces. For a prompt without a line break, use
    /// [`wait_for_output`](Self::wait_for_output).
    ///
    /// # Errors
    /// `is_timeout` if the line does not appear in time; `ErrorKind::NoProc`, immediately, if the
    /// peer is down or goes down without printing the line. Both errors include the peer's last
    /// lines. The wait also fails if the search reaches a part of the output that was lost.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let script = "echo listening on 127.0.0.1:7000; exec sleep 1000";
    /// let server = ct_peer!({ program: ("sh", ["-c", script]) }).await?;
    /// let line = server.wait_for_line("listening on").await?;
    /// assert!(line.text().ends_with(":7000"));
    /// server
    ///     .wait_for_line(|line: &str| line.split(':').count() == 2)
    ///     .await?;
    /// # server.stop().await?; Ok(()) }
    /// ```
    pub fn wait_for_line(&self, pattern: impl Into<LinePattern>) -> LineWait {
        let current = self.current();
        let reader = Arc::new(Mutex::new(current.console.reader()));
        LineWait::new(
            current,
            reader,
            Some(pattern.into()),
            UnfinishedLines::AwaitRest,
        )
    }

    /// Like [`wait_for_line`](Self::wait_for_line), but also searches a line that has no line break
    /// yet, such as a prompt. Returns the line as far as the peer has printed it.
    ///
    /// A match never spans two lines. A closure gets an unfinished line again whenever more output
    /// arrives, so it cannot count lines. The text after a match may still be missing, so use
    /// `wait_for_line` to read a value such as a port.
    ///
    /// For a prompt that the peer prints more than once, add [`LineWait::from_now`] before the
    /// input that leads to the next one.
    ///
    /// # Errors
    /// The same as `wait_for_line`.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let script = r#"printf 'Name: '; read name; echo "hello, $name""#;
    /// let greeter = ct_peer!({ program: ("sh", ["-c", script]), input: Input::Fed }).await?;
    /// greeter.wait_for_output("Name: ").await?;
    /// greeter.input("Joe\n")?;
    /// greeter.wait_for_line("hello, Joe").await?;
    /// # greeter.gone().await; Ok(()) }
    /// ```
    #[doc(alias("prompt", "expect"))]
    pub fn wait_for_output(&self, pattern: impl Into<LinePattern>) -> LineWait {
        let current = self.current();
        let reader = Arc::new(Mutex::new(current.console.reader()));
        LineWait::new(
            current,
            reader,
            Some(pattern.into()),
            UnfinishedLines::Search,
        )
    }

    /// Returns the exit status of the process, even after [`stop`](Self::stop) or
    /// [`signal`](Self::signal). Returns `None` until the peer is down. If the peer was started
    /// through a wrapper command that keeps running, such as `ssh`, this is the exit status of the
    /// wrapper. Like [`state`](Self::state), it knows of each exit before the call.
    ///
    /// To expect a crash, await [`gone`](Self::gone). Use this method to expect a failed stop, or
    /// for the exact status. Reading the exit status tells this library that the test expects the
    /// exit. A crash or a failed stop of this peer then no longer fails the test.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let peer = ct_peer!({ program: ("sh", ["-c", "exit 3"]) }).await?;
    /// peer.gone().await;
    /// assert_eq!(peer.exit_status().and_then(|status| status.code()), Some(3));
    /// # Ok(()) }
    /// ```
    #[doc(alias("status", "try_wait"))]
    pub fn exit_status(&self) -> Option<ExitStatus> {
        let current = self.current();
        catch_up::with_exit_blocking(&current);
        if !current.lifecycle.is_down() {
            return None;
        }

        current.observe(Observation::ExitStatus);
        current.process.exit_status()
    }
}

impl Peer {
    /// Returns the lines, or panics if any output was lost. With incomplete output, an assertion
    /// that a line is absent could pass by mistake.
    #[track_caller]
    fn expect_complete_output(&self, lines: Result<Vec<Line>, OutputLoss>) -> Vec<Line> {
        let problem = match lines {
            Ok(lines) => return lines,
            Err(loss) => format!("cannot return the output of node `{}`: {loss}", self.node()),
        };

        // Panic only if this thread is not already panicking, because a second panic would abort
        // the process.
        if !std::thread::panicking() {
            panic!("{problem}");
        }
        vec![Line::new(
            format!("[peer] {problem}\n").into(),
            std::time::Duration::ZERO,
            OutputSource::Note,
        )]
    }

    /// Returns the peer's label, such as `nodes[0]`, and its unique name within its scope. That
    /// name includes the host if another peer has the same name.
    pub(crate) fn id(&self) -> &NodeId {
        &self.handle.launch_spec().id
    }

    /// The current process of the peer, which a restart replaces.
    pub(crate) fn current(&self) -> Arc<Incarnation> {
        self.handle.current()
    }

    #[doc(hidden)]
    pub fn from_handle(handle: Arc<PeerHandle>) -> Self {
        Self { handle }
    }

    pub(crate) fn downgrade(&self) -> Weak<PeerHandle> {
        Arc::downgrade(&self.handle)
    }
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let current = self.current();
        f.debug_struct("Peer")
            .field("node", &current.identity.node())
            .field("state", &current.lifecycle.state())
            .finish_non_exhaustive()
    }
}
