//! Reads the frames and the console text that one peer sends.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::diag::reason::Reason;
use peer_base::util::mutex::Mutex;
use peer_base::util::{buffers, io_thread};
use peer_node::api::codec;
use peer_node::api::mailbox::Message;
use peer_node::protocol::link::reader::{Read, Reader};
use peer_node::protocol::wire::frame::{Item, Stream};
use peer_node::protocol::wire::message::{self, ToOrigin, ToPeer};
use peer_report::facts::timeline::ActivityKind;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::{barrier, lost};
use crate::link::first_edition;
use crate::link::handshake::{self, Hello};
use crate::link::pending_calls::CallAnswer;
use crate::link::tcp::{Client, Listener};
use crate::os::crash_notice::{CrashNotice, NoticeJoiner};
use crate::output::journal::Source;
use crate::state::condition;
use crate::state::incarnation::Incarnation;
use crate::verdicts::incident::InnerCrash;
use crate::verdicts::lost_error::one_line;
use crate::verdicts::owner::PeerEvent;

/// Maximum number of bytes to read after a peer has exited, in case a child process keeps writing.
/// This is more than a pipe or a socket can buffer.
const DRAINED: usize = 8 << 20;

#[derive(Debug)]
pub(crate) enum ConnectionEvent {
    Hello,
    Started,
    /// The `ready` condition of the peer is met.
    Ready,
    /// The peer has missed its heartbeats.
    Silent,
    /// The connection has ended. The `Reason` is present if the peer violated the protocol, or if
    /// the origin itself failed.
    Ended(Option<Reason>),
}

/// State that all reader tasks of one peer share.
#[derive(Clone)]
pub(crate) struct ConnectionContext {
    pub(crate) peer: Arc<Incarnation>,
    pub(crate) token: [u8; 32],
    pub(crate) events: mpsc::UnboundedSender<ConnectionEvent>,
    /// Set whenever data arrives from the peer.
    pub(crate) heard: Arc<AtomicBool>,
    /// Becomes `true` when the process has exited.
    pub(crate) ending: watch::Receiver<bool>,
    /// A hook that handles messages first. It is set only for a peer that is not a Rust node.
    pub(crate) intercept: Option<Intercept>,
}

/// A hook that sees each message and its payload before the default handling. Returns `true` if it
/// has handled the message.
type Intercept = fn(&ConnectionContext, &ToOrigin<'_>, &[u8]) -> bool;

impl ConnectionContext {
    /// Attaches the origin's ends of the peer's pipes, and sends the boot specification as the
    /// first frame.
    pub(crate) fn attach(
        self,
        stdin: OwnedFd,
        frames: Option<OwnedFd>,
        console: Option<OwnedFd>,
        listener: Option<Listener>,
        boot: &[u8],
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        self.relay(console, tasks)?;
        let Some(frames) = frames else {
            // The pipe is empty, so one write sends the whole frame. `EPIPE` means that the process
            // has exited. Ignore that error, because the exit status is more informative.
            match rustix::io::write(&stdin, boot) {
                Ok(_) | Err(rustix::io::Errno::PIPE) => {}
                Err(error) => return Err(error.into()),
            }
            if let Some(listener) = listener {
                tasks.push(io_thread::spawn(self.connect(listener)));
            }
            return Ok(());
        };
        self.peer.link.outbox.open(stdin)?;
        self.peer.link.outbox.send(boot);
        let stream = Stream::text(self.peer.link.frame_limit);
        tasks.push(io_thread::spawn(
            FrameReader {
                reader: Reader::new(frames)?,
                stream,
                context: self,
            }
            .run(),
        ));
        Ok(())
    }

    /// Starts relaying the console output, if the console has its own pipe.
    pub(crate) fn relay(
        &self,
        console: Option<OwnedFd>,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        if let Some(console) = console {
            let (peer, console) = (Arc::clone(&self.peer), Reader::new(console)?);
            let relay = relay_console(peer, Source::Console, console, self.ending.clone(), |_| {});
            tasks.push(io_thread::spawn(relay));
        }
        Ok(())
    }

    async fn connect(self, listener: Listener) {
        let mut ending = self.ending.clone();
        let caller = tokio::select! {
            caller = listener.accept(self.token, self.peer.link.frame_limit) => caller,
            () = io_thread::is_set(&mut ending) => return,
        };
        let Client {
            reader,
            write,
            stream,
            hello,
        } = match caller {
            Ok(caller) => caller,
            Err(failed) => return self.unreadable(&failed.error),
        };
        if let Err(error) = self.peer.link.outbox.open(write) {
            return self.unreadable(&error);
        }
        self.greet(hello);
        FrameReader {
            reader,
            stream,
            context: self,
        }
        .run()
        .await;
    }

    pub(crate) fn report(&self, event: ConnectionEvent) {
        // The send fails if the control process has already finished.
        let _ = self.events.send(event);
    }

    /// Reports that the origin cannot read the connection.
    pub(crate) fn unreadable(&self, error: &io::Error) {
        self.report(ConnectionEvent::Ended(Some(Reason::Unheard(
            error.to_string(),
        ))));
    }

    fn greet(&self, hello: Hello) {
        greet(&self.peer, hello);
        self.report(ConnectionEvent::Hello);
    }
}

pub(crate) struct FrameReader {
    pub(crate) reader: Reader,
    pub(crate) stream: Stream,
    pub(crate) context: ConnectionContext,
}

impl FrameReader {
    /// Handles incoming data until the connection closes, or until the process has exited and all
    /// remaining data is handled.
    pub(crate) async fn run(mut self) {
        let mut ending = self.context.ending.clone();
        // Create this future outside the loop, to avoid registering and removing a waiter for every
        // message.
        let mut ended = pin!(io_thread::is_set(&mut ending));
        let mut is_full = false;
        let why = loop {
            match self.handle_all() {
                Ok(NextRead::ControlTask) => {
                    tokio::task::yield_now().await;
                    continue;
                }
                Ok(_) => {}
                Err(reason) => break Some(reason),
            }
            // Wake the callers before acknowledging the data. The acknowledgement sends a packet,
            // which would delay them.
            if self.stream.is_delayed() {
                self.reader.acknowledge();
            }
            // Yield, so that a peer that sends continuously cannot monopolize the I/O thread.
            if is_full {
                tokio::task::yield_now().await;
            }
            let room = self.stream.spare().len();
            tokio::select! {
                biased;
                () = &mut ended => break self.drain().err(),
                read = self.reader.read(self.stream.spare()) => match read {
                    Ok(bytes) if bytes > 0 => {
                        is_full = bytes == room;
                        self.stream.filled(bytes);
                    }
                    _ => break None,
                },
            }
        };
        if why.is_none() {
            print(&self.context.peer, Source::Console, self.stream.rest());
        }
        self.context.report(ConnectionEvent::Ended(why));
    }

    /// Reads the data that has already arrived. Does not wait for the end of the stream, because a
    /// child process may keep the stream open.
    fn drain(&mut self) -> Result<(), Reason> {
        let mut drained = 0;
        while drained < DRAINED
            && let Read::Bytes(bytes) = self.reader.read_now(self.stream.spare())
        {
            drained += bytes;
            self.stream.filled(bytes);
            while self.handle_all()? == NextRead::ControlTask {}
        }
        Ok(())
    }

    fn handle_all(&mut self) -> Result<NextRead, Reason> {
        let context = &self.context;
        context.heard.store(true, Ordering::Relaxed);
        context.peer.link.outbox.heard();
        loop {
            let item = self
                .stream
                .next()
                .map_err(|problem| Reason::Protocol(problem.to_string()))?;
            match item {
                None => return Ok(NextRead::Frames),
                Some(Item::Console(text)) => print(&context.peer, Source::Console, text),
                Some(Item::Frame(frame)) if context.peer.link.hello.get().is_none() => {
                    context.greet(
                        handshake::read_hello(frame, &context.token).map_err(Reason::Protocol)?,
                    );
                }
                Some(Item::Frame(frame)) => match handle(context, frame)? {
                    NextRead::Frames => {}
                    NextRead::ControlTask => return Ok(NextRead::ControlTask),
                    NextRead::Text => self.stream.end_frames(),
                },
            }
        }
    }
}

/// What the reader must do after handling a message.
#[derive(PartialEq, Eq)]
enum NextRead {
    Frames,
    /// Let the control task run before reading the next message. The control task must first learn
    /// that the node has started, because the test may react to the next message by calling the
    /// node.
    ControlTask,
    /// That was the last message. The rest of the stream is console text.
    Text,
}

/// The ids that the nodes of this process have had in their mailbox addresses. An address may
/// outlive its node.
static HOMES: Mutex<BTreeSet<u128>> = Mutex::new(BTreeSet::new());

pub(crate) fn has_greeted(home: u128) -> bool {
    HOMES.lock().contains(&home)
}

pub(crate) fn greet(peer: &Incarnation, hello: Hello) {
    HOMES.lock().insert(hello.home);
    peer.identity.os_pid.store(hello.os_pid, Ordering::Relaxed);
    if peer.process.has_descendant(hello.os_pid) {
        *peer.link.behind_prefix.lock() = Some(hello.os_pid);
    }
    // This cannot fail, because a second hello is rejected as a protocol error.
    let _ = peer.link.hello.set(hello);
}

/// Completes the call number `seq` with `answer`.
pub(crate) fn answered(peer: &Incarnation, seq: u64, answer: CallAnswer) {
    let Some((mut call, is_kept)) = peer.link.calls.remove(seq) else {
        return;
    };

    // Record the call before its caller wakes, because the timeline ends when that caller fails its
    // test.
    let error = answer.failure().map(|text| one_line(&text));
    if is_kept || error.is_some() {
        peer.history
            .add_with_error(ActivityKind::Call, call.name.shown(), call.since, error);
    }
    if let Some(unheard) = call.answer(answer) {
        lost::answer(peer, &call.name, &unheard);
    }
}

/// Forwards output to the console. The output may contain a crash notice, which means that the node
/// is crashing and is waiting to be inspected. In that case, copies the node's stack first.
fn print(peer: &Incarnation, source: Source, bytes: &[u8]) {
    let Some((line, notice)) = CrashNotice::find(bytes) else {
        return peer.console.print(source, bytes);
    };
    peer.crash_site.look(peer.identity.os_pid(), notice);
    // The send fails if the connection is closed. The node then stops waiting after a while and
    // exits.
    peer.link.outbox.send(&message::small(&ToPeer::Seen));
    peer.console.print(source, &bytes[..line.start]);
    peer.console.print(source, &bytes[line.end..]);
}

fn handle(context: &ConnectionContext, frame: &[u8]) -> Result<NextRead, Reason> {
    let peer = &context.peer;
    if peer.link.is_first_edition
        && let Some((seq, panic)) = first_edition::panic(frame)
    {
        answered(peer, seq, CallAnswer::Panic(panic));
        return Ok(NextRead::Frames);
    }
    let (message, payload) = message::decode::<ToOrigin<'_>>(frame)
        .map_err(|problem| Reason::Protocol(problem.to_string()))?;
    if context
        .intercept
        .is_some_and(|intercept| intercept(context, &message, payload))
    {
        return Ok(NextRead::Frames);
    }
    match message {
        ToOrigin::Reply { seq } => answered(peer, seq, CallAnswer::Reply(buffers::copy(payload))),
        ToOrigin::Panic { seq, panic } => answered(peer, seq, CallAnswer::Panic(panic)),
        ToOrigin::Refused { seq, refusal, text } => {
            answered(peer, seq, CallAnswer::Refused(refusal, text.to_owned()))
        }
        ToOrigin::Message { to, .. } if to.name() == InnerCrash::MAILBOX => {
            let (all, own) = (
                codec::from_postcard(payload)
                    .map_err(|error| Reason::Protocol(error.to_string()))?,
                &peer.identity,
            );
            peer.incidents()
                .set_inner(&own.name, own.since, own.options.given.crashes, all);
            peer.event(PeerEvent::VerdictMayChange);
        }
        ToOrigin::Message {
            to,
            type_name,
            encoding,
        } => {
            let message = Message {
                to,
                type_name: type_name.to_owned(),
                encoding,
                payload: payload.to_vec(),
            };
            if let Err(problem) = peer.owner.deliver(message) {
                lost::undelivered(peer, &problem);
            }
        }
        ToOrigin::Started { node } => {
            node.clone_into(&mut peer.identity.node.lock());
            context.report(ConnectionEvent::Started);
            return Ok(NextRead::ControlTask);
        }
        ToOrigin::Note { text } => peer.console.note(text),
        ToOrigin::Lost { text } => lost::in_node(peer, text),
        ToOrigin::Pong => peer.link.probe.lock().answered(),
        ToOrigin::Hello { .. } => return Err(Reason::Protocol("a second hello".to_owned())),
        ToOrigin::Bye => {
            peer.link.has_halted.store(true, Ordering::Release);
            peer.console.announcements.lock().halt();
            peer.link.probe.lock().ended();
            return Ok(NextRead::Text);
        }
        ToOrigin::Arrive {
            id,
            name,
            members,
            timeout,
        } => {
            barrier::arrive(peer, id, name, members, timeout)?;
        }
        ToOrigin::Withdraw { id } => barrier::withdraw(peer, id),
        ToOrigin::Raised { .. } | ToOrigin::IoRequest => {
            return Err(Reason::Protocol(
                "a message that only Erlang nodes send".to_owned(),
            ));
        }
    }
    Ok(NextRead::Frames)
}

/// Relays a peer's console output until the pipe closes, or until the process has exited and the
/// remaining output is read. `seen` is called with the output that is read before the process
/// exits.
pub(crate) async fn relay_console(
    peer: Arc<Incarnation>,
    source: Source,
    reader: Reader,
    mut ending: watch::Receiver<bool>,
    mut seen: impl FnMut(&[u8]) + Send,
) {
    let (mut buffer, mut joiner) = (vec![0; 8 << 10], NoticeJoiner::default());
    loop {
        let bytes = tokio::select! {
            biased;
            () = io_thread::is_set(&mut ending) => break,
            read = reader.read(&mut buffer) => match read {
                Ok(bytes) if bytes > 0 => bytes,
                _ => {
                    peer.console.print(source, joiner.rest());
                    peer.link.probe.lock().console_closed();
                    return condition::probe_link(&peer);
                }
            },
        };
        print(&peer, source, &joiner.push(&buffer[..bytes]));
        seen(&buffer[..bytes]);
        // Yield, so that a peer that prints continuously cannot monopolize the I/O thread.
        if bytes == buffer.len() {
            tokio::task::yield_now().await;
        }
    }
    let mut drained = 0;
    while drained < DRAINED
        && let Read::Bytes(bytes) = reader.read_now(&mut buffer)
    {
        print(&peer, source, &joiner.push(&buffer[..bytes]));
        seen(&buffer[..bytes]);
        drained += buffer.len();
    }
    peer.console.print(source, joiner.rest());
    if drained >= DRAINED {
        peer.console.note(
            "a process that left the node's process group is still printing; its output is no \
             longer shown",
        );
    }
}
