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
use peer_node::api::mailbox::MailboxMessage;
use peer_node::protocol::link::reader::{AsyncFdReader, TryReadOutcome};
use peer_node::protocol::wire::frame::{FrameStream, StreamItem};
use peer_node::protocol::wire::message::{self, ToOrigin, ToPeer};
use peer_report::facts::timeline::ActivityKind;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::{barrier, lost_errors};
use crate::link::handshake::{self, NodeHello};
use crate::link::legacy_protocol;
use crate::link::pending_calls::CallAnswer;
use crate::link::tcp::{AcceptedConnection, ControlListener};
use crate::os::crash_notice::{CrashNotice, NoticeJoiner};
use crate::output::journal::OutputSource;
use crate::state::exit_detection;
use crate::state::incarnation::Incarnation;
use crate::verdicts::incident::NestedPeerCrash;
use crate::verdicts::lost_error::one_line;
use crate::verdicts::owner::PeerEvent;

/// Maximum number of bytes to read after a peer has exited, in case a child process keeps writing.
/// This is more than a pipe or a socket can buffer.
const MAX_DRAIN_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub(crate) enum ConnectionEvent {
    Hello,
    Started,
    /// The `ready` condition of the peer is met.
    Ready,
    /// The peer has missed its heartbeats.
    HeartbeatsMissed,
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
    pub(crate) has_received_data: Arc<AtomicBool>,
    /// Becomes `true` when the process has exited.
    pub(crate) process_exited: watch::Receiver<bool>,
    /// A hook that handles messages first. It is set only for a peer that is not a Rust node.
    pub(crate) intercept: Option<MessageInterceptor>,
}

/// A hook that sees each message and its payload before the default handling. Returns `true` if it
/// has handled the message.
type MessageInterceptor = fn(&ConnectionContext, &ToOrigin<'_>, &[u8]) -> bool;

impl ConnectionContext {
    /// Attaches the origin's ends of the peer's pipes, and sends the boot specification as the
    /// first frame.
    pub(crate) fn attach(
        self,
        stdin: OwnedFd,
        frames: Option<OwnedFd>,
        console: Option<OwnedFd>,
        listener: Option<ControlListener>,
        boot: &[u8],
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        self.spawn_console_reader(console, tasks)?;
        let Some(frames) = frames else {
            // The pipe is empty, so one write sends the whole frame. `EPIPE` means that the process
            // has exited. Ignore that error, because the exit status is more informative.
            match rustix::io::write(&stdin, boot) {
                Ok(_) | Err(rustix::io::Errno::PIPE) => {}
                Err(error) => return Err(error.into()),
            }
            if let Some(listener) = listener {
                tasks.push(io_thread::spawn(self.accept_and_read(listener)));
            }
            return Ok(());
        };
        self.peer.link.outbox.open(stdin)?;
        self.peer.link.outbox.send(boot);
        let stream = FrameStream::text_then_frames(self.peer.link.frame_limit);
        tasks.push(io_thread::spawn(
            FrameReader {
                reader: AsyncFdReader::new(frames)?,
                stream,
                context: self,
            }
            .run(),
        ));
        Ok(())
    }

    /// Starts relaying the console output, if the console has its own pipe.
    pub(crate) fn spawn_console_reader(
        &self,
        console: Option<OwnedFd>,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        if let Some(console) = console {
            let (peer, console) = (Arc::clone(&self.peer), AsyncFdReader::new(console)?);
            let relay = read_console(
                peer,
                OutputSource::Console,
                console,
                self.process_exited.clone(),
                |_| {},
            );
            tasks.push(io_thread::spawn(relay));
        }
        Ok(())
    }

    async fn accept_and_read(self, listener: ControlListener) {
        let mut ending = self.process_exited.clone();
        let caller = tokio::select! {
            caller = listener.accept(self.token, self.peer.link.frame_limit) => caller,
            () = io_thread::wait_until_set(&mut ending) => return,
        };
        let AcceptedConnection {
            reader,
            write,
            stream,
            hello,
        } = match caller {
            Ok(caller) => caller,
            Err(failed) => return self.report_read_error(&failed.error),
        };
        if let Err(error) = self.peer.link.outbox.open(write) {
            return self.report_read_error(&error);
        }
        self.handle_hello(hello);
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
    pub(crate) fn report_read_error(&self, error: &io::Error) {
        self.report(ConnectionEvent::Ended(Some(Reason::Unheard(
            error.to_string(),
        ))));
    }

    fn handle_hello(&self, hello: NodeHello) {
        record_hello(&self.peer, hello);
        self.report(ConnectionEvent::Hello);
    }
}

pub(crate) struct FrameReader {
    pub(crate) reader: AsyncFdReader,
    pub(crate) stream: FrameStream,
    pub(crate) context: ConnectionContext,
}

impl FrameReader {
    /// Handles incoming data until the connection closes, or until the process has exited and all
    /// remaining data is handled.
    pub(crate) async fn run(mut self) {
        let mut ending = self.context.process_exited.clone();
        // Create this future outside the loop, to avoid registering and removing a waiter for every
        // message.
        let mut ended = pin!(io_thread::wait_until_set(&mut ending));
        let mut is_full = false;
        let why = loop {
            match self.handle_buffered() {
                Ok(NextRead::ControlTask) => {
                    tokio::task::yield_now().await;
                    continue;
                }
                Ok(_) => {}
                Err(reason) => break Some(reason),
            }
            // Wake the callers before acknowledging the data. The acknowledgement sends a packet,
            // which would delay them.
            if self.stream.sender_awaits_acks() {
                self.reader.acknowledge();
            }
            // Yield, so that a peer that sends continuously cannot monopolize the I/O thread.
            if is_full {
                tokio::task::yield_now().await;
            }
            let room = self.stream.unfilled_mut().len();
            tokio::select! {
                biased;
                () = &mut ended => break self.drain().err(),
                read = self.reader.read(self.stream.unfilled_mut()) => match read {
                    Ok(bytes) if bytes > 0 => {
                        is_full = bytes == room;
                        self.stream.mark_filled(bytes);
                    }
                    _ => break None,
                },
            }
        };
        if why.is_none() {
            forward_output(
                &self.context.peer,
                OutputSource::Console,
                self.stream.take_remaining_text(),
            );
        }
        self.context.report(ConnectionEvent::Ended(why));
    }

    /// Reads the data that has already arrived. Does not wait for the end of the stream, because a
    /// child process may keep the stream open.
    fn drain(&mut self) -> Result<(), Reason> {
        let mut drained = 0;
        while drained < MAX_DRAIN_BYTES
            && let TryReadOutcome::Bytes(bytes) = self.reader.try_read(self.stream.unfilled_mut())
        {
            drained += bytes;
            self.stream.mark_filled(bytes);
            while self.handle_buffered()? == NextRead::ControlTask {}
        }
        Ok(())
    }

    fn handle_buffered(&mut self) -> Result<NextRead, Reason> {
        let context = &self.context;
        context.has_received_data.store(true, Ordering::Relaxed);
        context.peer.link.outbox.on_data_received();
        loop {
            let item = self
                .stream
                .next()
                .map_err(|problem| Reason::Protocol(problem.to_string()))?;
            match item {
                None => return Ok(NextRead::Frames),
                Some(StreamItem::Console(text)) => {
                    forward_output(&context.peer, OutputSource::Console, text)
                }
                Some(StreamItem::Frame(frame)) if context.peer.link.hello.get().is_none() => {
                    context.handle_hello(
                        handshake::read_hello(frame, &context.token).map_err(Reason::Protocol)?,
                    );
                }
                Some(StreamItem::Frame(frame)) => match handle_frame(context, frame)? {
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
static KNOWN_MAILBOX_HOMES: Mutex<BTreeSet<u128>> = Mutex::new(BTreeSet::new());

pub(crate) fn is_known_mailbox_home(home: u128) -> bool {
    KNOWN_MAILBOX_HOMES.lock().contains(&home)
}

pub(crate) fn record_hello(peer: &Incarnation, hello: NodeHello) {
    KNOWN_MAILBOX_HOMES.lock().insert(hello.home);
    peer.identity.os_pid.store(hello.os_pid, Ordering::Relaxed);
    if peer.process.has_descendant(hello.os_pid) {
        *peer.link.pid_behind_prefix.lock() = Some(hello.os_pid);
    }
    // This cannot fail, because a second hello is rejected as a protocol error.
    let _ = peer.link.hello.set(hello);
}

/// Completes the call number `seq` with `answer`.
pub(crate) fn complete_call(peer: &Incarnation, seq: u64, answer: CallAnswer) {
    let Some((mut call, is_kept)) = peer.link.calls.remove(seq) else {
        return;
    };

    // Record the call before its caller wakes, because the timeline ends when that caller fails its
    // test.
    let error = answer.describe_failure().map(|text| one_line(&text));
    if is_kept || error.is_some() {
        peer.activities.add_with_error(
            ActivityKind::Call,
            call.name.display_name(),
            call.started_at,
            error,
        );
    }
    if let Some(unheard) = call.send_answer(answer) {
        lost_errors::record_abandoned_answer(peer, &call.name, &unheard);
    }
}

/// Forwards output to the console. The output may contain a crash notice, which means that the node
/// is crashing and is waiting to be inspected. In that case, copies the node's stack first.
fn forward_output(peer: &Incarnation, source: OutputSource, bytes: &[u8]) {
    let Some((line, notice)) = CrashNotice::find(bytes) else {
        return peer.console.print(source, bytes);
    };
    peer.crash_site
        .capture_stack(peer.identity.os_pid(), notice);
    // The send fails if the connection is closed. The node then stops waiting after a while and
    // exits.
    peer.link
        .outbox
        .send(&message::to_frame(&ToPeer::CrashSeen));
    peer.console.print(source, &bytes[..line.start]);
    peer.console.print(source, &bytes[line.end..]);
}

fn handle_frame(context: &ConnectionContext, frame: &[u8]) -> Result<NextRead, Reason> {
    let peer = &context.peer;
    if peer.link.is_legacy_protocol
        && let Some((seq, panic)) = legacy_protocol::decode_panic(frame)
    {
        complete_call(peer, seq, CallAnswer::Panic(panic));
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
        ToOrigin::Reply { seq } => {
            complete_call(peer, seq, CallAnswer::Reply(buffers::copy(payload)))
        }
        ToOrigin::Panic { seq, panic } => complete_call(peer, seq, CallAnswer::Panic(panic)),
        ToOrigin::Refused { seq, refusal, text } => {
            complete_call(peer, seq, CallAnswer::Refused(refusal, text.to_owned()))
        }
        ToOrigin::Message { to, .. } if to.name() == NestedPeerCrash::MAILBOX => {
            let (all, own) = (
                codec::from_postcard(payload)
                    .map_err(|error| Reason::Protocol(error.to_string()))?,
                &peer.identity,
            );
            peer.incidents().set_nested_crashes(
                &own.name,
                own.spawned_at,
                own.options.given.crashes,
                all,
            );
            peer.notify_owner(PeerEvent::VerdictMayChange);
        }
        ToOrigin::Message {
            to,
            type_name,
            encoding,
        } => {
            let message = MailboxMessage {
                to,
                type_name: type_name.to_owned(),
                encoding,
                payload: payload.to_vec(),
            };
            if let Err(problem) = peer.owner.deliver(message) {
                lost_errors::record_undelivered(peer, &problem);
            }
        }
        ToOrigin::Started { node } => {
            node.clone_into(&mut peer.identity.node.lock());
            context.report(ConnectionEvent::Started);
            return Ok(NextRead::ControlTask);
        }
        ToOrigin::Note { text } => peer.console.note(text),
        ToOrigin::Lost { text } => lost_errors::record_from_node(peer, text),
        ToOrigin::Pong => peer.link.probe.lock().on_pong(),
        ToOrigin::Hello { .. } => return Err(Reason::Protocol("a second hello".to_owned())),
        ToOrigin::Bye => {
            peer.link.has_halted.store(true, Ordering::Release);
            peer.console.announcements.lock().record_halt();
            peer.link.probe.lock().on_connection_ended();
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
pub(crate) async fn read_console(
    peer: Arc<Incarnation>,
    source: OutputSource,
    reader: AsyncFdReader,
    mut ending: watch::Receiver<bool>,
    mut seen: impl FnMut(&[u8]) + Send,
) {
    let (mut buffer, mut joiner) = (vec![0; 8 << 10], NoticeJoiner::default());
    loop {
        let bytes = tokio::select! {
            biased;
            () = io_thread::wait_until_set(&mut ending) => break,
            read = reader.read(&mut buffer) => match read {
                Ok(bytes) if bytes > 0 => bytes,
                _ => {
                    peer.console.print(source, joiner.rest());
                    peer.link.probe.lock().on_console_closed();
                    return exit_detection::probe_link(&peer);
                }
            },
        };
        forward_output(&peer, source, &joiner.push(&buffer[..bytes]));
        seen(&buffer[..bytes]);
        // Yield, so that a peer that prints continuously cannot monopolize the I/O thread.
        if bytes == buffer.len() {
            tokio::task::yield_now().await;
        }
    }
    let mut drained = 0;
    while drained < MAX_DRAIN_BYTES
        && let TryReadOutcome::Bytes(bytes) = reader.try_read(&mut buffer)
    {
        forward_output(&peer, source, &joiner.push(&buffer[..bytes]));
        seen(&buffer[..bytes]);
        drained += buffer.len();
    }
    peer.console.print(source, joiner.rest());
    if drained >= MAX_DRAIN_BYTES {
        peer.console.note(
            "a process that left the node's process group is still printing; its output is no \
             longer shown",
        );
    }
}
