//! The public handle of this process as an Erlang node.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use peer_base::text::secrets;
use peer_base::util::timeouts::{
    self, ACCEPT_RETRY_DELAY, CALL_TIMEOUT, Deadline, HALT_FLUSH_TIMEOUT, SHORTEST_TICKTIME,
};
use peer_base::util::{io_thread, name};
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::task::AbortHandle;

use super::built_in::{self, BuiltInFunctions};
use super::call::{self, RemoteCall};
use super::control::{DistMessage, PidOrName};
use super::encoded::{atom, tuple};
use super::epmd::server::{self, Server};
use super::epmd::{self, Registration};
use super::functions::{self, RpcHandler, execute_cast_arguments};
use super::handshake::{self, DistIdentity};
use super::listen::ListenOptions;
use super::local_node::{LocalNode, NodeMonitor};
use super::node_handle::LocalNodeHandle;
use super::process::{Process, encode_term};
use super::process_table::OutgoingSignal;
use super::user_process;
use crate::diag::error::{Error, ErrorKind};
use crate::term::{self, Atom, Pid, Reference};

/// Makes this process a hidden node of an Erlang cluster. Other nodes connect to a hidden node only
/// on request. OTP's `net_kernel:start/2`.
///
/// Needs the feature `erlang`.
///
/// Other nodes can call the `#[remote]` functions of this process, and
/// send messages to its [`Process`]es.
///
/// By default, the node uses a private EPMD (Erlang's port mapper daemon) inside this process. So
/// the nodes of a test never touch the machine's EPMD, and leave no daemon behind. The option
/// `peer::erlang::Erlang::cluster` starts Erlang nodes that join the cluster. If you start `erl`
/// yourself, set the environment variable `ERL_EPMD_PORT`, use the same cookie, and pass
/// `-start_epmd false`.
///
/// ```test_harness,no_run
/// use peer::erlang::{self, Erlang};
/// use peer::prelude::*;
///
/// #[peer_test]
/// async fn the_test_calls_the_store() -> peer::Result {
///     let node = erlang::node().start().await?;
///     let _store = ct_peer!({ name: "store", erlang: Erlang::new().cluster(&node) }).await?;
///     let sum: u64 = node
///         .call("store@localhost", "lists", "sum", &([1, 2, 3],))
///         .await?;
///     assert_eq!(sum, 6);
///     Ok(())
/// }
/// ```
#[doc(alias = "net_kernel")]
pub fn node() -> NodeOptions {
    NodeOptions {
        name: None,
        cookie: None,
        cookies: Vec::new(),
        listen: ListenOptions::default(),
        epmd_port: None,
        ticktime: timeouts::ticktime(),
        functions: functions::rpc_handler(),
    }
}

/// The options of an Erlang node in this process. [`node()`] creates them.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = erlang::node().name("mine").start().await?;
/// assert_eq!(*node.name(), "mine@localhost");
/// let other = erlang::node().name("mine").start().await;
/// assert!(other.unwrap_err().is_name_in_use());
/// # Ok(()) }
/// ```
#[derive(Clone)]
#[must_use = "options do nothing until `start`"]
pub struct NodeOptions {
    name: Option<String>,
    cookie: Option<String>,
    /// Pairs of node name and cookie, for nodes that do not use the default cookie.
    pub(crate) cookies: Vec<(String, String)>,
    #[doc(hidden)]
    pub listen: ListenOptions,
    epmd_port: Option<u16>,
    ticktime: Duration,
    functions: Arc<dyn RpcHandler>,
}

impl NodeOptions {
    /// Sets the name: `name@host`, or `name` alone for `name@localhost`. The default is a
    /// random name on `localhost`.
    ///
    /// The node listens on the loopback interface if its host resolves to a loopback address, and
    /// on all interfaces otherwise.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Sets the cookie, which all nodes of a cluster share. Anyone who knows the cookie can run any
    /// command on the Erlang nodes. The default is a random cookie.
    #[doc(alias = "setcookie", alias = "set_cookie")]
    pub fn cookie(mut self, cookie: impl Into<String>) -> Self {
        self.cookie = Some(cookie.into());
        self
    }

    /// Registers the node with the EPMD at this port of the local machine. The machine's standard
    /// EPMD uses port 4369. By default, all nodes of this process share a private EPMD that stops
    /// when the last of them stops.
    #[doc(alias = "ERL_EPMD_PORT")]
    pub fn epmd_port(mut self, port: u16) -> Self {
        self.epmd_port = Some(port);
        self
    }

    /// Sets how long a connected node may be silent before it counts as lost. The actual time can
    /// differ by a quarter of this value. The default is 60 s, and the minimum is 4 s. OTP's
    /// `net_ticktime`.
    #[doc(alias = "net_ticktime")]
    pub fn ticktime(mut self, ticktime: Duration) -> Self {
        self.ticktime = ticktime;
        self
    }

    /// Starts the node.
    ///
    /// # Errors
    /// - An option is invalid ([`is_bad_option`](Error::is_bad_option)).
    /// - Another node has the name ([`is_name_in_use`](Error::is_name_in_use)).
    /// - EPMD does not answer.
    pub async fn start(self) -> Result<Node, Error> {
        let stopped = || {
            Err(Error::new(
                ErrorKind::Io,
                START_OPERATION,
                "the I/O thread has stopped",
            ))
        };
        io_thread::run(self.start_on_io_thread())
            .await
            .unwrap_or_else(stopped)
    }

    /// Starts the node on the I/O thread.
    async fn start_on_io_thread(self) -> Result<Node, Error> {
        let name = self.name.unwrap_or_else(|| name::random_name(None));
        let full = if name.contains('@') {
            name
        } else {
            format!("{name}@localhost")
        };
        let Some((name, host)) = full.split_once('@') else {
            return Err(invalid_option("name", &full, "it has no host"));
        };
        if let Some(problem) = name::invalid_reason(name).or_else(|| name::invalid_reason(host)) {
            return Err(invalid_option("name", &full, problem));
        }
        let cookie = self
            .cookie
            .unwrap_or_else(|| format!("{:032x}", UnwrapErr(SysRng).random::<u128>()));
        secrets::add_password(&cookie);
        for (_, other) in &self.cookies {
            secrets::add_password(other);
        }
        if !(1..=255).contains(&cookie.len())
            || !cookie.bytes().all(|byte| matches!(byte, b' '..=b'~'))
        {
            return Err(invalid_option(
                "cookie",
                "..",
                "a cookie has 1 to 255 printable ASCII characters",
            ));
        }
        if self.ticktime < SHORTEST_TICKTIME {
            return Err(invalid_option(
                "ticktime",
                &format!("{:?}", self.ticktime),
                "the minimum is 4 s",
            ));
        }

        let server = match self.epmd_port {
            None => Some(
                server::get_or_start_shared()
                    .await
                    .map_err(|error| start_error("cannot start an EPMD", error))?,
            ),
            Some(_) => None,
        };
        let epmd_port = self
            .epmd_port
            .or(server.as_ref().map(|server| server.port))
            .unwrap_or(epmd::EPMD_PORT);
        let lookup = epmd::PortLookup {
            epmd_port,
            node_port: self.listen.node_port,
        };
        let (listener, registration) = if self.listen.is_off {
            (None, None)
        } else {
            let listener = self
                .listen
                .bind(host)
                .await
                .map_err(|error| start_error("cannot listen", error))?;
            let address = listener
                .local_addr()
                .map_err(|error| start_error("cannot listen", error))?;
            (
                Some(listener),
                register_with_epmd(name, address, lookup).await?,
            )
        };

        let creation = registration
            .as_ref()
            .map_or_else(handshake::random_creation, |registration| {
                registration.creation
            });
        let own = DistIdentity {
            name: Atom::new(full.clone()),
            creation,
            cookie,
            cookies: self.cookies,
        };
        let functions = |cluster| {
            Box::new(BuiltInFunctions {
                cluster,
                fallback: self.functions,
            }) as Box<dyn RpcHandler>
        };
        let cluster = LocalNode::new(own, lookup, self.ticktime, functions);
        built_in::start_servers(&cluster);
        user_process::start(&cluster);
        let accepting = listener.map(|listener| {
            io_thread::spawn(accept_connections(listener, cluster.clone())).abort_handle()
        });
        // A message to a registered name needs a sender pid. The Erlang process `sender` exists to
        // provide that pid.
        let sender = Process::new(cluster.clone());
        Ok(Node {
            cluster,
            sender,
            accepting,
            _registration: registration,
            _epmd: server,
        })
    }
}

const START_OPERATION: &str = "starting an Erlang node";

fn start_error(step: &str, error: io::Error) -> Error {
    Error::new(ErrorKind::Io, START_OPERATION, format!("{step}: {error}"))
}

/// Registers a node with EPMD. A node with a fixed port needs no EPMD, so for such a node a failed
/// registration returns `None` instead of an error.
async fn register_with_epmd(
    name: &str,
    address: SocketAddr,
    lookup: epmd::PortLookup,
) -> Result<Option<Registration>, Error> {
    let epmd = SocketAddr::from((Ipv4Addr::LOCALHOST, lookup.epmd_port));
    if address.ip().is_loopback() {
        server::also_listen_on(epmd.port(), address.ip())
            .await
            .map_err(|error| start_error("EPMD cannot listen", error))?;
    }
    match epmd::register(epmd, name, address.port()).await {
        Ok(Some(registration)) => Ok(Some(registration)),
        _ if lookup.node_port.is_some() => Ok(None),
        Ok(None) => Err(Error::new(
            ErrorKind::NameInUse,
            START_OPERATION,
            format!("another node has the name `{name}`"),
        )),
        Err(error) => Err(
            start_error(&format!("EPMD at {epmd} did not answer"), error).hint(format!(
                "start EPMD with `epmd -daemon -port {}`",
                epmd.port()
            )),
        ),
    }
}

fn invalid_option(option: &str, value: &str, problem: &str) -> Error {
    Error::new(
        ErrorKind::BadOption,
        START_OPERATION,
        format!("invalid option `{option}: {value}`: {problem}"),
    )
}

async fn accept_connections(listener: TcpListener, cluster: Arc<LocalNode>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(io_thread::spawn(cluster.clone().accept(stream))),
            // `accept` most likely failed because this process is out of file descriptors, so wait
            // before retrying.
            Err(_) => Deadline::after(ACCEPT_RETRY_DELAY).wait().await,
        }
    }
}

impl std::fmt::Debug for NodeOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Omit the cookie, because it is a secret.
        let Self {
            name,
            epmd_port,
            ticktime,
            ..
        } = self;
        let mut shown = f.debug_struct("NodeOptions");
        shown
            .field("name", name)
            .field("epmd_port", epmd_port)
            .field("ticktime", ticktime)
            .finish_non_exhaustive()
    }
}

/// This process as an Erlang node. [`NodeOptions::start`] creates it.
///
/// Needs the feature `erlang`.
///
/// Dropping this value stops the node, and ends all its connections and processes. Use
/// [`stop`](Self::stop) to send queued messages first.
///
/// Operations connect to other nodes as needed, as in Erlang. A process can have several nodes.
///
/// The node is hidden: on other nodes, `nodes(hidden)` lists it, but `nodes()` does not.
///
/// Unlike `Peer::send` and `Peer::cast`, which only print their errors, [`send`](Self::send) and
/// [`cast`](Self::cast) return them. A message of more than 1 GiB is not sent, and receiving one
/// ends the connection.
///
/// ```
/// use peer::erlang::{self, Atom};
/// # #[tokio::main] async fn main() -> peer::Result {
/// let first = erlang::node().start().await?;
/// let second = erlang::node().cookie(first.cookie()).start().await?;
/// let name = second.name().as_str();
/// assert!(first.ping(name).await);
/// assert_eq!(first.call::<Atom>(name, "erlang", "node", &()).await?, name);
/// assert_eq!(first.nodes(), [second.name().clone()]);
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Node {
    cluster: Arc<LocalNode>,
    sender: Process,
    accepting: Option<AbortHandle>,
    _registration: Option<Registration>,
    _epmd: Option<Arc<Server>>,
}

impl Drop for Node {
    fn drop(&mut self) {
        self.accepting.iter().for_each(io_thread::abort);
        self.cluster.close();
    }
}

impl Node {
    /// Waits up to 2 s until all queued messages have been written, and then stops the node. OTP's
    /// `net_kernel:stop/0`.
    #[doc(alias = "net_kernel")]
    pub async fn stop(self) {
        // If another node is not reading, the wait times out, and the remaining messages to that
        // node are discarded.
        let _ = io_thread::within(Deadline::after(HALT_FLUSH_TIMEOUT), self.cluster.flush()).await;
    }

    /// The full name, `name@host`. OTP's `node/0`.
    #[doc(alias = "node")]
    pub fn name(&self) -> &Atom {
        &self.cluster.identity.name
    }

    /// Returns the cookie. You need it to start an Erlang node without the option
    /// `peer::erlang::Erlang::cluster`. Note that other users of the machine can read a cookie that
    /// is passed on a command line.
    #[doc(alias = "get_cookie")]
    pub fn cookie(&self) -> &str {
        &self.cluster.identity.cookie
    }

    /// The port of EPMD, for the environment variable `ERL_EPMD_PORT` of other nodes.
    pub fn epmd_port(&self) -> u16 {
        self.cluster.lookup.epmd_port
    }

    /// Returns the names, without the host part, of all nodes that are registered with this node's
    /// EPMD. OTP's `net_adm:names/0`.
    ///
    /// # Errors
    /// Fails if EPMD does not answer.
    #[doc(alias = "net_adm")]
    pub async fn names(&self) -> Result<Vec<String>, Error> {
        self.cluster.epmd_names().await
    }

    /// Connects to a node, unless it is already connected. Gives up after 7 s. OTP's
    /// `net_kernel:connect_node/1`.
    ///
    /// # Errors
    /// Fails if the node is not running, has a different cookie, or refuses the connection. The
    /// error message names the cause.
    #[doc(alias = "connect_node", alias = "net_kernel")]
    pub async fn connect(&self, node: &str) -> Result<(), Error> {
        self.cluster.connect(&Atom::new(node.to_owned())).await
    }

    /// Closes the connection to a node. Returns whether there was one. OTP's `disconnect_node/1`.
    #[doc(alias = "disconnect_node")]
    pub fn disconnect(&self, node: &str) -> bool {
        self.cluster
            .disconnect(&Atom::new(node.to_owned()), "this node has disconnected")
    }

    /// The names of the connected nodes, in alphabetical order. OTP's `nodes(connected)`.
    pub fn nodes(&self) -> Vec<Atom> {
        self.cluster.connected_nodes()
    }

    /// Whether a node answers. OTP's `net_adm:ping/1`.
    #[doc(alias = "net_adm")]
    pub async fn ping(&self, node: &str) -> bool {
        let node = Atom::new(node.to_owned());
        let request = tuple(&[&atom("is_auth"), &atom(self.name().as_str())]);
        let mut process = self.process();
        process
            .ask(
                &node,
                &PidOrName::Name(Atom::new("net_kernel")),
                &request,
                CALL_TIMEOUT,
            )
            .await
            .is_ok()
    }

    /// Returns a monitor that reports when `node` connects and disconnects. If the node is not
    /// connected now, the first event is [`Down`](super::NodeEvent::Down), so call
    /// [`connect`](Self::connect) first. OTP's `monitor_node/2`.
    ///
    /// ```no_run
    /// use peer::erlang::{self, NodeEvent};
    /// # use std::time::Duration;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let node = erlang::node().start().await?;
    /// node.connect("store@localhost").await?;
    /// let mut store = node.monitor_node("store@localhost");
    /// node.cast("store@localhost", "erlang", "halt", &()).await?;
    /// assert!(matches!(
    ///     store.next(Duration::from_secs(5)).await?,
    ///     NodeEvent::Down { .. }
    /// ));
    /// # Ok(()) }
    /// ```
    pub fn monitor_node(&self, node: &str) -> NodeMonitor {
        self.cluster.monitor_nodes(Some(Atom::new(node.to_owned())))
    }

    /// Reports when any node connects or disconnects, from now on. OTP's
    /// `net_kernel:monitor_nodes/1`.
    #[doc(alias = "net_kernel")]
    pub fn monitor_nodes(&self) -> NodeMonitor {
        self.cluster.monitor_nodes(None)
    }

    /// Calls a function on another node. The arguments are a tuple of serde values, such as
    /// `&(1, "two")`. OTP's `erpc:call/4`. It corresponds to `Peer::apply`, not to `Peer::call`.
    ///
    /// # Errors
    /// - The function raises an exception ([`exception`](Error::exception)).
    /// - The node is not connected ([`is_noconnection`](Error::is_noconnection)), or does not
    ///   answer in time ([`is_timeout`](Error::is_timeout)).
    /// - The result is not a `T` ([`is_codec`](Error::is_codec)).
    #[doc(alias = "erpc", alias = "rpc")]
    pub fn call<T>(
        &self,
        node: &str,
        module: &str,
        function: &str,
        arguments: &(impl Serialize + ?Sized),
    ) -> RemoteCall<T> {
        let (module, cluster) = (term::module(module), self.cluster.clone());
        RemoteCall::new(
            cluster,
            node,
            [&module, function],
            call::encode_arguments([&module, function], arguments),
        )
    }

    /// Calls a function on another node, and does not wait for it. OTP's `erpc:cast/4`.
    ///
    /// # Errors
    /// Fails if the node is unreachable, or if an argument cannot be encoded as an Erlang term.
    #[doc(alias = "erpc", alias = "rpc")]
    pub async fn cast(
        &self,
        node: &str,
        module: &str,
        function: &str,
        arguments: &(impl Serialize + ?Sized),
    ) -> Result<(), Error> {
        let (node, arguments) = (
            Atom::new(node.to_owned()),
            call::encode_arguments([module, function], arguments)?,
        );
        self.cluster.prepare_to_send(&node).await?;
        let arguments = (
            3,
            execute_cast_arguments(&term::module(module), function, &arguments),
        );
        self.cluster.request_spawn(
            self.sender.pid(),
            &node,
            ["erpc", "execute_cast"],
            arguments,
            false,
            None,
        );
        Ok(())
    }

    /// Sends a message to a process. It is not an error if the process does not exist. OTP's
    /// `Pid ! Message`.
    ///
    /// # Errors
    /// Fails if the node is unreachable or has stopped reading, or if the message cannot be encoded
    /// as an Erlang term.
    pub async fn send(&self, to: &Pid, message: &(impl Serialize + ?Sized)) -> Result<(), Error> {
        self.send_encoded(&to.node, &PidOrName::Pid(to.clone()), encode_term(message)?)
            .await
    }

    /// Sends a message to the process that is registered as `name`. It is not an error if there is
    /// no such process. OTP's `{Name, Node} ! Message`.
    ///
    /// # Errors
    /// Fails if the node is unreachable or has stopped reading, or if the message cannot be encoded
    /// as an Erlang term.
    pub async fn send_to_name(
        &self,
        node: &str,
        name: &str,
        message: &(impl Serialize + ?Sized),
    ) -> Result<(), Error> {
        if let Some(problem) = term::too_long(name) {
            return Err(Error::new(ErrorKind::BadArg, "sending a message", problem));
        }
        let (node, name) = (Atom::new(node.to_owned()), Atom::new(name.to_owned()));
        self.send_encoded(&node, &PidOrName::Name(name), encode_term(message)?)
            .await
    }

    /// Sends a message to a process alias. The message is dropped if the alias is inactive. OTP's
    /// `Alias ! Message`.
    ///
    /// # Errors
    /// Fails if the node is unreachable or has stopped reading, or if the message cannot be encoded
    /// as an Erlang term.
    pub async fn send_to_alias(
        &self,
        alias: &Reference,
        message: &(impl Serialize + ?Sized),
    ) -> Result<(), Error> {
        let payload = encode_term(message)?;
        self.cluster.prepare_to_send(&alias.node).await?;
        let control = DistMessage::SendToAlias {
            from: self.sender.pid().clone(),
            alias: alias.clone(),
        };
        self.cluster.route(vec![OutgoingSignal {
            node: alias.node.clone(),
            control,
            payload,
        }]);
        Ok(())
    }

    pub(crate) async fn send_encoded(
        &self,
        node: &Atom,
        to: &PidOrName,
        message: Vec<u8>,
    ) -> Result<(), Error> {
        self.cluster.prepare_to_send(node).await?;
        let control = match to.clone() {
            PidOrName::Pid(to) => DistMessage::Send { to },
            PidOrName::Name(name) => DistMessage::SendToName {
                from: self.sender.pid().clone(),
                name,
            },
        };
        self.cluster.route(vec![OutgoingSignal {
            node: node.clone(),
            control,
            payload: message,
        }]);
        Ok(())
    }

    #[doc(hidden)]
    pub fn member(&self) -> LocalNodeHandle {
        LocalNodeHandle(Arc::clone(&self.cluster))
    }

    /// Creates an Erlang process on this node: a pid with a mailbox. OTP's `spawn/1`.
    #[doc(alias = "spawn")]
    pub fn process(&self) -> Process {
        Process::new(self.cluster.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::super::NodeEvent;
    use super::*;
    use peer_base::util::threads;

    /// The restarted node connects before the other node has noticed that the first incarnation is
    /// gone.
    #[test]
    fn a_node_that_starts_again_replaces_its_old_connection() {
        let test = async {
            let stays = node().start().await.unwrap();
            let first = node().cookie(stays.cookie()).start().await.unwrap();
            first.connect(stays.name().as_str()).await.unwrap();
            let mut events = stays.monitor_node(first.name().as_str());

            // Use a second EPMD, so that both incarnations can have the same name at the same time.
            let server = server::start().await.unwrap();
            let [own, other] = [stays.epmd_port(), server.port]
                .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
            let (name, _) = stays.name().as_str().split_once('@').unwrap();
            let port = epmd::find_port(own, name).await.unwrap().unwrap();
            let _registration = epmd::register(other, name, port).await.unwrap().unwrap();
            let again = node()
                .name(first.name().as_str())
                .cookie(stays.cookie())
                .epmd_port(server.port);
            let again = again.start().await.unwrap();
            again.connect(stays.name().as_str()).await.unwrap();
            assert!(again.ping(stays.name().as_str()).await);
            assert!(matches!(
                events.next(CALL_TIMEOUT).await.unwrap(),
                NodeEvent::Down { .. }
            ));
            assert!(matches!(
                events.next(CALL_TIMEOUT).await.unwrap(),
                NodeEvent::Up(_)
            ));
            assert_eq!(stays.nodes(), [first.name().clone()]);
            while !first.nodes().is_empty() {
                tokio::task::yield_now().await;
            }
        };
        threads::block_on(io_thread::run(test)).unwrap();
    }
}
