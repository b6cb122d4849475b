//! The public handle of this process as an Erlang node.

use std::sync::Arc;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, HALT_FLUSH_TIMEOUT};
use serde::Serialize;
use tokio::task::AbortHandle;

use super::call::{self, RemoteCall};
use super::control::{DistMessage, PidOrName};
use super::epmd::Registration;
use super::epmd::server::Server;
use super::functions::{ErlangFunction, ErpcRequest};
use super::local_node::LocalNode;
use super::node_handle::LocalNodeHandle;
use super::node_monitor::NodeMonitor;
use super::ping::ping;
use super::process::{Process, encode_term};
use crate::diag::error::{DetailedKind, Error};
use crate::term::{self, Atom, Pid, Reference};

/// This process as an Erlang node. [`NodeOptions::start`](super::NodeOptions::start) creates it.
///
/// Needs the feature `erlang`.
///
/// Dropping this value stops the node, and ends all its connections and processes. Use
/// [`stop`](Self::stop) to send queued messages first.
///
/// Operations connect to other nodes as needed, as in Erlang. A process can have several nodes.
///
/// The node is hidden: on other nodes, `nodes(hidden)` lists it, but `nodes()` does not. So
/// `global` and `pg` do not include it. Its connections use plain TCP, so it cannot join a cluster
/// that uses TLS.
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
    /// The state of this node, with its connections to the rest of the cluster.
    pub(super) local_node: Arc<LocalNode>,
    /// This process exists to provide the sender pid that a message to a registered name needs.
    pub(super) sender: Process,
    /// The task that accepts connections. `None` if the node does not listen.
    pub(super) accepting: Option<AbortHandle>,
    pub(super) _registration: Option<Registration>,
    /// Keeps the shared EPMD of this process running.
    pub(super) _epmd: Option<Arc<Server>>,
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(task) = &self.accepting {
            io_thread::abort(task);
        }
        self.local_node.close();
    }
}

impl Node {
    /// Waits up to 2 s until all queued messages have been written, and then stops the node. OTP's
    /// `net_kernel:stop/0`.
    #[doc(alias = "net_kernel")]
    pub async fn stop(self) {
        // If another node is not reading, the wait times out, and the remaining messages to that
        // node are discarded. Dropping `self` then stops the node.
        let _ =
            io_thread::within(Deadline::after(HALT_FLUSH_TIMEOUT), self.local_node.flush()).await;
    }

    /// The full name, `name@host`. OTP's `node/0`.
    #[doc(alias = "node")]
    pub fn name(&self) -> &Atom {
        &self.local_node.identity.name
    }

    /// Returns the cookie. You need it to start an Erlang node without the option
    /// `peer::erlang::Erlang::cluster`. Note that other users of the machine can read a cookie that
    /// is passed on a command line.
    #[doc(alias = "get_cookie")]
    pub fn cookie(&self) -> &str {
        &self.local_node.identity.cookie
    }

    /// The port of EPMD, for the environment variable `ERL_EPMD_PORT` of other nodes.
    pub fn epmd_port(&self) -> u16 {
        self.local_node.lookup.epmd_port
    }

    /// Returns the names, without the host part, of all nodes that are registered with this node's
    /// EPMD. OTP's `net_adm:names/0`.
    ///
    /// # Errors
    /// Fails if EPMD does not answer.
    #[doc(alias = "net_adm")]
    pub async fn names(&self) -> Result<Vec<String>, Error> {
        self.local_node.epmd_names().await
    }

    /// Connects to a node, unless it is already connected. Gives up after 7 s. OTP's
    /// `net_kernel:connect_node/1`.
    ///
    /// # Errors
    /// Fails if the node is not running, has a different cookie, or refuses the connection. The
    /// error message names the cause.
    #[doc(alias = "connect_node", alias = "net_kernel")]
    pub async fn connect(&self, node: &str) -> Result<(), Error> {
        self.local_node.connect(&Atom::new(node.to_owned())).await
    }

    /// Closes the connection to a node. Returns whether there was one. OTP's `disconnect_node/1`.
    #[doc(alias = "disconnect_node")]
    pub fn disconnect(&self, node: &str) -> bool {
        self.local_node
            .disconnect(&Atom::new(node.to_owned()), "this node has disconnected")
    }

    /// The names of the connected nodes, in alphabetical order. OTP's `nodes(connected)`.
    pub fn nodes(&self) -> Vec<Atom> {
        self.local_node.connected_nodes()
    }

    /// Asks a node whether it is there, and returns whether it answers `yes`. Each call sends a
    /// request, also over an open connection. OTP's `net_adm:ping/1`.
    ///
    /// Unlike in OTP, the wait for the answer ends after 5 s, so the result is `false` for a paused
    /// node. A failed ping does not close the connection.
    #[doc(alias = "net_adm")]
    pub async fn ping(&self, node: &str) -> bool {
        ping(&self.local_node, &Atom::new(node.to_owned())).await
    }

    /// Returns a monitor that reports when `node` connects and disconnects. If the node is not
    /// connected now, the first event is [`Down`](super::NodeEvent::Down), so call
    /// [`connect`](Self::connect) first. A monitor of this node's own name reports nothing. OTP's
    /// `monitor_node/2`.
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
        self.local_node
            .monitor_nodes(Some(Atom::new(node.to_owned())))
    }

    /// Reports when any node connects or disconnects, from now on. OTP's
    /// `net_kernel:monitor_nodes/1`.
    #[doc(alias = "net_kernel")]
    pub fn monitor_nodes(&self) -> NodeMonitor {
        self.local_node.monitor_nodes(None)
    }

    /// Calls a function on another node. The arguments are a tuple of serde values, such as
    /// `&(1, "two")`. OTP's `erpc:call/4`. It corresponds to `Peer::apply`, not to `Peer::call`.
    ///
    /// # Errors
    /// - The function raises an exception ([`exception`](Error::exception)).
    /// - The node is not connected ([`is_noconnection`](Error::is_noconnection)), or does not
    ///   answer in time ([`is_timeout`](Error::is_timeout)).
    /// - The result is not a `T` (`ErrorKind::Codec`).
    #[doc(alias = "erpc", alias = "rpc")]
    pub fn call<T>(
        &self,
        node: &str,
        module: &str,
        function: &str,
        arguments: &(impl Serialize + ?Sized),
    ) -> RemoteCall<T> {
        let module = term::module_atom_name(module);
        let function = ErlangFunction::new(&module, function);
        let arguments = call::encode_arguments(function, arguments);
        RemoteCall::new(self.local_node.clone(), node, function, arguments)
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
        let node = Atom::new(node.to_owned());
        let module = term::module_atom_name(module);
        let function = ErlangFunction::new(&module, function);
        let arguments = call::encode_arguments(function, arguments)?;
        self.local_node.prepare_to_send(&node).await?;

        let request = ErpcRequest::cast(function, &arguments);
        self.local_node
            .request_spawn(self.sender.pid(), &node, request, None);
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
        if let Some(problem) = term::atom_length_error(name) {
            return Err(Error::new(
                DetailedKind::BadArg,
                "sending a message",
                problem,
            ));
        }

        let node = Atom::new(node.to_owned());
        let to = PidOrName::Name(Atom::new(name.to_owned()));
        self.send_encoded(&node, &to, encode_term(message)?).await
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
        self.local_node.prepare_to_send(&alias.node).await?;

        let control = DistMessage::SendToAlias {
            from: self.sender.pid().clone(),
            alias: alias.clone(),
        };
        self.local_node.route_to(&alias.node, control, payload);
        Ok(())
    }

    pub(crate) async fn send_encoded(
        &self,
        node: &Atom,
        to: &PidOrName,
        message: Vec<u8>,
    ) -> Result<(), Error> {
        self.local_node.prepare_to_send(node).await?;
        let control = DistMessage::send(self.sender.pid(), to.clone());
        self.local_node.route_to(node, control, message);
        Ok(())
    }

    /// Returns a handle to this node, which does not keep the node running.
    #[doc(hidden)]
    pub fn handle(&self) -> LocalNodeHandle {
        LocalNodeHandle(Arc::clone(&self.local_node))
    }

    /// Creates an Erlang process on this node: a pid with a mailbox. OTP's `spawn/1`.
    #[doc(alias = "spawn")]
    pub fn process(&self) -> Process {
        Process::new(self.local_node.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_elixir_prefix_counts_towards_the_length_of_a_module() {
        peer_base::util::threads::block_on(async {
            let node: Node = crate::distribution::node().start().await.unwrap();
            let module = "A".repeat(250);
            let result = node.cast(node.name().as_str(), &module, "run", &()).await;
            assert!(result.unwrap_err().is_badarg());
        });
    }
}
