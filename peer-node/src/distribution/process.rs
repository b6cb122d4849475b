//! An Erlang process on this node. It consists of a pid and a mailbox.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::{self, Deadline};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use super::control::{DistMessage, PidOrName};
use super::encoded::{atom, decode_or_binary, display_term};
use super::gen_server::{self, Caller, GenServerRequest};
use super::local_node::LocalNode;
use super::process_table::InboxEvent;
use crate::diag::error::{DetailedKind, Error};
use crate::term::{self, Atom, Pid, Reference, Term};

/// A process of an Erlang [`Node`](super::Node): other nodes can send it messages, link to it and
/// monitor it.
///
/// Needs the feature `erlang`.
///
/// [`Node::process`](super::Node::process) creates a `Process`. Dropping the value ends the process
/// with the reason `normal`. Unlike an ordinary Erlang process, a `Process` does not exit when a
/// linked process exits. Instead it receives a [`Signal`], as with `trap_exit`.
///
/// ```
/// use peer::erlang::{self, Atom, Pid};
/// # use std::time::Duration;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = erlang::node().start().await?;
/// let (mut server, mut client) = (node.process(), node.process());
/// server.register("server")?;
/// node.send_to_name(
///     node.name().as_str(),
///     "server",
///     &(Atom::new("ping"), client.pid()),
/// )
/// .await?;
/// let (_, from): (Atom, Pid) = server.receive(Duration::from_secs(5)).await?;
/// node.send(&from, &Atom::new("pong")).await?;
/// assert_eq!(
///     client.receive::<Atom>(Duration::from_secs(5)).await?,
///     "pong"
/// );
/// # Ok(()) }
/// ```
#[derive(Debug)]
pub struct Process {
    /// The node on which this process runs, with its connections to the rest of the cluster.
    local_node: Arc<LocalNode>,
    pid: Pid,
    events: UnboundedReceiver<InboxEvent>,
    /// Events that arrived while the caller was waiting for a different kind of event.
    held: VecDeque<InboxEvent>,
}

/// A notification that a linked or monitored process has exited.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::{self, Atom, Signal, Term};
/// # use std::time::Duration;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = erlang::node().start().await?;
/// let (mut watcher, watched) = (node.process(), node.process());
/// let monitor = watcher.monitor(watched.pid()).await?;
/// watched.end(&Atom::new("finished"))?;
/// let reason = Term::Atom(Atom::new("finished"));
/// assert_eq!(
///     watcher.signal(Duration::from_secs(5)).await?,
///     Signal::Down {
///         reference: monitor,
///         reason
///     }
/// );
/// # Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Signal {
    /// A linked process has exited, or a process has sent an exit signal. OTP's
    /// `{'EXIT', From, Reason}`.
    Exit {
        /// The process that exited or sent the signal.
        from: Pid,
        /// The exit reason. It is `noconnection` if the connection to the process's node was lost.
        reason: Term,
    },
    /// A monitored process has ended. OTP's `{'DOWN', Reference, process, _, Reason}`.
    Down {
        /// The reference that [`Process::monitor`] returned.
        reference: Reference,
        /// The exit reason. It is `noproc` if the process did not exist, and `noconnection` if the
        /// connection to its node was lost.
        reason: Term,
    },
}

impl Process {
    pub(super) fn new(local_node: Arc<LocalNode>) -> Self {
        let (inbox_tx, inbox_rx) = unbounded_channel();
        let pid = local_node.create_process(inbox_tx);
        Self {
            local_node,
            pid,
            events: inbox_rx,
            held: VecDeque::new(),
        }
    }

    /// The identifier of the process.
    #[doc(alias = "self")]
    pub fn pid(&self) -> &Pid {
        &self.pid
    }

    /// Registers the process under `name` on this node. A process can have several names. OTP's
    /// `register/2`.
    ///
    /// # Errors
    /// Fails if another process of this node has the name
    /// (`ErrorKind::NameInUse`).
    pub fn register(&self, name: &str) -> Result<(), Error> {
        let name_atom = Atom::new(name.to_owned());
        let is_registered = self
            .local_node
            .processes
            .lock()
            .register(name_atom, &self.pid);
        if is_registered {
            return Ok(());
        }

        let operation = format!("registering the name `{name}`");
        Err(Error::new(
            DetailedKind::NameInUse,
            operation,
            "the name is already in use, or the node has stopped",
        ))
    }

    /// Waits for the next message.
    ///
    /// # Errors
    /// Fails if no message arrives within `timeout`, or if the message is not a `T`
    /// (`ErrorKind::Codec`). A message that is not a `T` is lost, so receive a [`Term`]
    /// if messages can have several shapes.
    pub async fn receive<T: DeserializeOwned>(&mut self, timeout: Duration) -> Result<T, Error> {
        let deadline = Deadline::after_unless_debugging(timeout);
        match self.message(deadline).await {
            Some(message) => self.decode(&message),
            None => Err(self.nothing_received_error(timeout, "message")),
        }
    }

    /// Waits for the next `gen_server:call` or `GenServer.call`, and returns its caller and its
    /// request. Other messages stay in the mailbox. [`Caller`] has an example.
    ///
    /// # Errors
    /// Fails if no call arrives within `timeout`, or if its request is not a `T`
    /// (`ErrorKind::Codec`).
    #[doc(alias = "handle_call", alias = "gen_server", alias = "GenServer")]
    pub async fn receive_call<T: DeserializeOwned>(
        &mut self,
        timeout: Duration,
    ) -> Result<(Caller, T), Error> {
        let is_call = |event: &InboxEvent| match event {
            InboxEvent::Message(message) => matches!(
                GenServerRequest::read(message),
                GenServerRequest::Call { .. }
            ),
            _ => false,
        };
        let deadline = Deadline::after_unless_debugging(timeout);
        let Some(InboxEvent::Message(message)) = self.next(deadline, is_call).await else {
            return Err(self.nothing_received_error(timeout, "call"));
        };

        let (_gen_call, caller, request): (Atom, Caller, T) = self.decode(&message)?;
        Ok((caller, request))
    }

    /// Answers a call. A caller that has timed out receives nothing. OTP's `gen_server:reply/2`.
    ///
    /// # Errors
    /// Fails if the caller's node is unreachable, or if the answer cannot be encoded as an Erlang
    /// term.
    #[doc(alias = "gen_server", alias = "GenServer")]
    pub async fn reply<T: Serialize + ?Sized>(
        &self,
        caller: &Caller,
        answer: &T,
    ) -> Result<(), Error> {
        let reply = caller.reply_message(&self.pid, &encode_term(answer)?);
        self.local_node.prepare_to_send(&reply.node).await?;
        self.local_node.route(vec![reply]);
        Ok(())
    }

    fn decode<T: DeserializeOwned>(&self, message: &[u8]) -> Result<T, Error> {
        term::decode(message).map_err(|problem| {
            let type_name = std::any::type_name::<T>();
            let content = match Term::decode(message) {
                Ok(term) => format!("`{term}`"),
                Err(invalid_term) => invalid_term.to_string(),
            };
            let text = format!("cannot decode the message {content} as `{type_name}`: {problem}");
            self.receive_error(DetailedKind::Codec, text)
        })
    }

    /// Waits until a linked or monitored process exits.
    ///
    /// # Errors
    /// Fails if no signal arrives within `timeout`.
    #[doc(alias = "trap_exit")]
    pub async fn signal(&mut self, timeout: Duration) -> Result<Signal, Error> {
        let is_signal =
            |event: &InboxEvent| matches!(event, InboxEvent::Exit { .. } | InboxEvent::Down { .. });
        let deadline = Deadline::after_unless_debugging(timeout);

        match self.next(deadline, is_signal).await {
            Some(InboxEvent::Exit { from, reason }) => Ok(Signal::Exit {
                from,
                reason: decode_or_binary(reason),
            }),
            Some(InboxEvent::Down {
                reference, reason, ..
            }) => Ok(Signal::Down {
                reference,
                reason: decode_or_binary(reason),
            }),
            // `is_signal` selects no other event, so nothing has arrived.
            _ => Err(self.nothing_received_error(timeout, "exit")),
        }
    }

    fn receive_error(&self, kind: DetailedKind, text: impl Into<String>) -> Error {
        Error::new(kind, format!("receiving at the process {}", self.pid), text)
    }

    /// Explains why no `event_name` has arrived: the process has ended, or the wait has timed out.
    fn nothing_received_error(&self, timeout: Duration, event_name: &str) -> Error {
        if !self.local_node.processes.lock().is_alive(&self.pid) {
            let text =
                "the process has ended: its node has stopped, or another process has killed it";
            return self.receive_error(DetailedKind::NoProcess(None), text);
        }

        let limit = timeouts::format_duration(timeout);
        self.receive_error(
            DetailedKind::Timeout,
            format!("no {event_name} within {limit}"),
        )
    }

    /// Links this process to `other`, which can be on any node. If `other` exits, this process
    /// receives [`Signal::Exit`]. If this process exits, `other` receives an exit signal. OTP's
    /// `link/1`.
    ///
    /// # Errors
    /// Fails if the node of `other` is unreachable.
    pub async fn link(&self, other: &Pid) -> Result<(), Error> {
        self.local_node.prepare_to_send(&other.node).await?;
        let signals = self.local_node.processes.lock().link(&self.pid, other);
        self.local_node.route(signals);
        Ok(())
    }

    /// Removes a link. OTP's `unlink/1`.
    pub fn unlink(&self, other: &Pid) {
        let signals = self.local_node.processes.lock().unlink(&self.pid, other);
        self.local_node.route(signals);
    }

    /// Monitors `other`, which can be on any node. When `other` exits, this process receives
    /// [`Signal::Down`] with the returned reference. OTP's `monitor/2`.
    ///
    /// # Errors
    /// Fails if the node of `other` is unreachable.
    pub async fn monitor(&self, other: &Pid) -> Result<Reference, Error> {
        self.watch(&other.node, PidOrName::Pid(other.clone())).await
    }

    /// Like [`monitor`](Self::monitor), but identifies the process by its registered name on
    /// `node`.
    ///
    /// # Errors
    /// Fails if `node` is unreachable, or if `name` is too long for an atom
    /// ([`is_badarg`](Error::is_badarg)).
    pub async fn monitor_name(&self, node: &str, name: &str) -> Result<Reference, Error> {
        // The other node would reject the request as invalid, and close the connection.
        if let Some(problem) = term::atom_length_error(name) {
            return Err(Error::new(
                DetailedKind::BadArg,
                "monitoring a name",
                problem,
            ));
        }

        self.watch(
            &Atom::new(node.to_owned()),
            PidOrName::Name(Atom::new(name.to_owned())),
        )
        .await
    }

    /// Connects to `node` if necessary, and monitors the process `item` there.
    #[doc(hidden)]
    pub async fn watch(&self, node: &Atom, item: PidOrName) -> Result<Reference, Error> {
        self.local_node.prepare_to_send(node).await?;
        Ok(self.watch_connected(node, item))
    }

    /// Monitors `item` without connecting to `node`. If the node is not connected, a `Down` event
    /// is queued after the messages that have already arrived.
    #[doc(hidden)]
    pub fn watch_connected(&self, node: &Atom, item: PidOrName) -> Reference {
        let reference = self
            .local_node
            .processes
            .lock()
            .add_monitor(&self.pid, node, item.clone());

        let control = DistMessage::Monitor {
            from: self.pid.clone(),
            item,
            reference: reference.clone(),
        };
        self.local_node.route_to(node, control, Vec::new());
        reference
    }

    /// Removes a monitor. A signal that has already arrived is not discarded. OTP's `demonitor/1`.
    pub fn demonitor(&self, reference: &Reference) {
        let signals = self
            .local_node
            .processes
            .lock()
            .demonitor(&self.pid, reference);
        self.local_node.route(signals);
    }

    /// Sends an exit signal to another process, which exits unless it traps exits. The reason
    /// `kill` cannot be trapped. OTP's `exit/2`.
    ///
    /// # Errors
    /// Fails if the node of `other` is unreachable, or if the reason cannot be encoded as an Erlang
    /// term.
    pub async fn exit<T: Serialize + ?Sized>(&self, other: &Pid, reason: &T) -> Result<(), Error> {
        let reason = encode_term(reason)?;
        self.local_node.prepare_to_send(&other.node).await?;

        let exit = DistMessage::Exit {
            from: self.pid.clone(),
            to: other.clone(),
        };
        self.local_node.route_to(&other.node, exit, reason);
        Ok(())
    }

    /// Ends this process. Its links and monitors receive the reason. OTP's `exit/1`.
    ///
    /// # Errors
    /// Fails if the reason cannot be encoded as an Erlang term.
    #[doc(alias = "exit")]
    pub fn end<T: Serialize + ?Sized>(self, reason: &T) -> Result<(), Error> {
        self.local_node
            .end_process(&self.pid, &encode_term(reason)?);
        Ok(())
    }

    /// Waits for the next encoded message. Returns `None` if the deadline passes or the process has
    /// ended.
    #[doc(hidden)]
    pub async fn message(&mut self, deadline: Deadline) -> Option<Vec<u8>> {
        let is_message = |event: &InboxEvent| matches!(event, InboxEvent::Message(_));
        match self.next(deadline, is_message).await? {
            InboxEvent::Message(message) => Some(message),
            // `is_message` selects no other event.
            _ => None,
        }
    }

    /// Waits for the next event for which `wanted` returns true, and keeps other events for later
    /// calls. Returns `None` if the deadline passes or the process has ended.
    #[doc(hidden)]
    pub async fn next(
        &mut self,
        deadline: Deadline,
        wanted: impl Fn(&InboxEvent) -> bool,
    ) -> Option<InboxEvent> {
        if let Some(index) = self.held.iter().position(&wanted) {
            return self.held.remove(index);
        }

        loop {
            let received_in_time = io_thread::within(deadline, self.events.recv()).await?;
            // The channel closes when the process ends.
            let event = received_in_time?;
            if wanted(&event) {
                return Some(event);
            }
            // No caller waits for the confirmation of a spawn, so it would be held for ever.
            if !matches!(event, InboxEvent::Spawned { .. }) {
                self.held.push_back(event);
            }
        }
    }

    /// Calls a server, and returns its encoded reply. OTP's `gen_server:call/3`.
    #[doc(hidden)]
    pub async fn ask(
        &mut self,
        node: &Atom,
        server: &PidOrName,
        request: &[u8],
        timeout: Duration,
    ) -> Result<Vec<u8>, Error> {
        // Monitor the server, so that its exit ends the wait. The reference of the monitor is also
        // the tag by which the reply is recognised.
        let monitor = self.watch(node, server.clone()).await?;
        let control = DistMessage::send(&self.pid, server.clone());
        let payload = gen_server::encode_call(&self.pid, &monitor, request);
        self.local_node.route_to(node, control, payload);

        let is_answer = |event: &InboxEvent| match event {
            InboxEvent::Message(message) => gen_server::match_reply(&monitor, message).is_some(),
            InboxEvent::Down { reference, .. } => *reference == monitor,
            _ => false,
        };
        let deadline = Deadline::after_unless_debugging(timeout);
        let answer = self.next(deadline, is_answer).await;
        self.demonitor(&monitor);

        let call_error = |kind, text| Error::new(kind, "calling a server", text).on(node.as_str());
        match answer {
            Some(InboxEvent::Message(message)) => {
                // `is_answer` has already seen that the message matches.
                let reply = gen_server::match_reply(&monitor, &message).unwrap_or_default();
                Ok(reply.to_vec())
            }
            Some(InboxEvent::Down { reason, .. }) => {
                let text = format!("the server is gone: {}", display_term(&reason));
                Err(call_error(DetailedKind::NoConnection(None), text))
            }
            // `is_answer` selects no other event, so nothing has arrived.
            _ => {
                let text = format!("no reply within {}", timeouts::format_duration(timeout));
                Err(call_error(DetailedKind::Timeout, text))
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.local_node.end_process(&self.pid, &atom("normal"));
    }
}

/// Encodes a serde value as an Erlang term.
pub(super) fn encode_term<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    term::append(value, &mut bytes).map_err(|problem| {
        Error::new(DetailedKind::Codec, "encoding a term", problem.to_string())
    })?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use peer_base::util::{io_thread, threads};

    use crate::distribution::node_options::node;

    #[test]
    fn a_monitored_name_must_fit_in_an_atom() {
        let test = async {
            let watcher = node().start().await.unwrap();
            let other = node().cookie(watcher.cookie()).start().await.unwrap();
            let process = watcher.process();

            let name = "a".repeat(256);
            let result = process.monitor_name(other.name().as_str(), &name).await;
            assert!(result.unwrap_err().is_badarg());
            assert!(watcher.ping(other.name().as_str()).await);
        };
        threads::block_on(io_thread::run(test)).unwrap();
    }
}
