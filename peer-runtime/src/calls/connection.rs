//! Reads the frames and the console text that one peer sends.
//!
//! The control connection is a pair of pipes, or a socket that the node opens. Its first frame is
//! the node's hello, which has the token of the boot specification. Its last frame is `Bye`, and
//! what follows that frame is console text. A pipe may also have such text before the first frame.
//!
//! Each stream has a reader task on the I/O thread. A reader completes calls and delivers messages
//! itself. It passes what concerns the life of the peer to the control task, as a
//! [`ConnectionEvent`].

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_base::os::byte_stream::{AsyncReader, ByteStream, TryReadOutcome};
use peer_base::util::mutex::Mutex;
use peer_base::util::shortage::Shortage;
use peer_base::util::{buffers, io_thread};
use peer_node::api::mailbox::MailboxMessage;
use peer_node::api::{codec, value};
use peer_node::protocol::wire::change_report::ChangeReport;
use peer_node::protocol::wire::frame::{FrameStream, StreamItem};
use peer_node::protocol::wire::message::{self, ToOrigin, ToPeer};
use peer_report::facts::timeline::ActivityKind;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use super::{barrier, changed_values, lost_errors};
use crate::link::handshake::{self, NodeHello};
use crate::link::legacy_protocol;
use crate::link::pending_calls::{CallAnswer, RemovedCall};
use crate::link::streams::{StreamKind, StreamReader};
use crate::link::tcp::{AcceptedConnection, ControlListener};
use crate::os::crash_notice::{CrashNotice, NoticeJoiner};
use crate::output::journal::OutputSource;
use crate::state::exit_detection;
use crate::state::incarnation::Incarnation;
use crate::verdicts::incident::{Incident, NestedPeerCrash};
use crate::verdicts::lost_error::one_line;
use crate::verdicts::nested_warning::NestedPeerWarning;
use crate::verdicts::owner::PeerEvent;

/// Maximum number of bytes to read after a peer has exited, in case a child process keeps writing.
/// This is more than a pipe or a socket can buffer.
const MAX_DRAIN_BYTES: usize = 8 << 20;

const CONSOLE_BUFFER_BYTES: usize = 8 << 10;

#[derive(Debug)]
pub(crate) enum ConnectionEvent {
    /// The first frame of the node has arrived.
    Hello,
    /// The node reports that it has finished its own boot.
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
    /// The secret that the node's hello must contain.
    pub(crate) token: [u8; 32],
    pub(crate) events: mpsc::UnboundedSender<ConnectionEvent>,
    /// Set whenever data arrives from the peer.
    pub(crate) has_received_data: Arc<AtomicBool>,
    /// Becomes `true` when the process has exited. The readers then read what has arrived, and
    /// stop. Dropping the sender has the same effect.
    pub(crate) process_exited: watch::Receiver<bool>,
    /// A hook that handles messages first. It is set only for a peer that is not a Rust node.
    pub(crate) intercept: Option<MessageInterceptor>,
}

/// A hook that sees each message and its payload before the default handling. Returns `true` if it
/// has handled the message.
type MessageInterceptor = fn(&ConnectionContext, &ToOrigin<'_>, &[u8]) -> bool;

impl ConnectionContext {
    /// Attaches the origin's ends of the peer's pipes, and sends the boot specification as the
    /// first frame. `frames` is `None` if the control connection does not use the pipes. `stdin`
    /// then carries only that frame, and the node connects to `listener`, if there is one. The
    /// spawned readers are added to `tasks`.
    pub(crate) fn attach(
        self,
        stdin: ByteStream,
        frames: Option<ByteStream>,
        console: Option<ByteStream>,
        listener: Option<ControlListener>,
        boot_frame: &[u8],
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        self.spawn_console_reader(console, tasks)?;

        if let Some(frames) = frames {
            self.peer.link.outbox.open(stdin)?;
            self.peer.link.outbox.send(boot_frame);

            let reader = FrameReader {
                stream: FrameStream::text_then_frames(self.peer.link.frame_limit),
                reader: self.open_stream(StreamKind::Stdout, frames)?,
                context: self,
            };
            tasks.push(io_thread::spawn(reader.run()));
        } else {
            // The pipe is empty, so one write sends the whole frame. A broken pipe means that the
            // process has exited. Ignore that error, because the exit status is more informative.
            if let Err(error) = (&stdin).write(boot_frame)
                && error.kind() != io::ErrorKind::BrokenPipe
            {
                return Err(error);
            }

            if let Some(listener) = listener {
                tasks.push(io_thread::spawn(self.accept_and_read(listener)));
            }
        }
        Ok(())
    }

    /// Returns the reader of a non-blocking stream on which the peer's data arrives.
    pub(crate) fn open_stream(
        &self,
        kind: StreamKind,
        stream: ByteStream,
    ) -> io::Result<StreamReader> {
        let reader = AsyncReader::new(stream)?;
        Ok(self.peer.link.streams.add(kind, reader))
    }

    /// Starts reading the console output, if the console has its own pipe.
    pub(crate) fn spawn_console_reader(
        &self,
        console: Option<ByteStream>,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        if let Some(console) = console {
            let reader = read_console(
                Arc::clone(&self.peer),
                OutputSource::Console,
                self.open_stream(StreamKind::Console, console)?,
                self.process_exited.clone(),
                |_| {},
            );
            tasks.push(io_thread::spawn(reader));
        }
        Ok(())
    }

    /// Waits until the node connects to `listener`, and then reads that connection to its end.
    async fn accept_and_read(self, listener: ControlListener) {
        let mut process_exited = self.process_exited.clone();
        let accepted = tokio::select! {
            accepted = listener.accept(self.token, self.peer.link.frame_limit) => accepted,
            () = io_thread::wait_until_set(&mut process_exited) => return,
        };
        let AcceptedConnection {
            reader,
            write,
            stream,
            hello,
        } = match accepted {
            Ok(connection) => connection,
            Err(failure) => {
                self.report_read_error(&failure.error);
                return;
            }
        };

        if let Err(error) = self.peer.link.outbox.open(write) {
            self.report_read_error(&error);
            return;
        }
        self.handle_hello(hello);

        let frame_reader = FrameReader {
            reader: self.peer.link.streams.add(StreamKind::Socket, reader),
            stream,
            context: self,
        };
        frame_reader.run().await;
    }

    /// Passes `event` to the control task.
    pub(crate) fn report(&self, event: ConnectionEvent) {
        // The send fails if the control task has already finished.
        let _ = self.events.send(event);
    }

    /// Reports that the origin cannot read the connection.
    pub(crate) fn report_read_error(&self, error: &io::Error) {
        let details = match Shortage::of(error) {
            Some(shortage) => shortage.to_string(),
            None => error.to_string(),
        };
        let reason = Reason::Unheard(details);
        self.report(ConnectionEvent::Ended(Some(reason)));
    }

    fn handle_hello(&self, hello: NodeHello) {
        record_hello(&self.peer, hello);
        self.report(ConnectionEvent::Hello);
    }
}

pub(crate) struct FrameReader {
    pub(crate) reader: StreamReader,
    pub(crate) stream: FrameStream,
    pub(crate) context: ConnectionContext,
}

impl FrameReader {
    /// Handles incoming data until the connection closes, or until the process has exited and all
    /// remaining data is handled.
    pub(crate) async fn run(mut self) {
        let result = self.read_to_end().await;
        if result.is_ok() {
            let text = self.stream.take_remaining_text();
            forward_output(&self.context.peer, OutputSource::Console, text);
        }
        self.context.report(ConnectionEvent::Ended(result.err()));
    }

    /// Fails only if the peer violates the protocol. A failed read counts as the end of the stream.
    async fn read_to_end(&mut self) -> Result<(), Reason> {
        let mut process_exited = self.context.process_exited.clone();
        // Create this future outside the loop, to avoid registering and removing a waiter for every
        // message.
        let mut exit = pin!(io_thread::wait_until_set(&mut process_exited));

        let mut has_filled_buffer = false;
        loop {
            let next = self.handle_buffered()?;
            if next == ReaderStep::YieldToControlTask {
                tokio::task::yield_now().await;
                continue;
            }

            // Wake the callers before acknowledging the data. The acknowledgement sends a packet,
            // which would delay them.
            if self.stream.sender_awaits_acks() {
                self.reader.acknowledge();
            }
            // Yield, so that a peer that sends continuously cannot monopolize the I/O thread.
            if has_filled_buffer {
                tokio::task::yield_now().await;
            }

            let free_bytes = self.stream.unfilled_mut().len();
            let read = tokio::select! {
                biased;
                () = &mut exit => return self.drain(),
                read = self.reader.read(self.stream.unfilled_mut()) => read,
            };
            let length = match read {
                Ok(0) | Err(_) => return Ok(()),
                Ok(length) => length,
            };
            has_filled_buffer = length == free_bytes;
            self.stream.mark_filled(length);
        }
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

            // The process has exited, so go on without yielding to the control task.
            loop {
                let next = self.handle_buffered()?;
                let is_buffer_handled = next != ReaderStep::YieldToControlTask;
                if is_buffer_handled {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Handles the buffered data until more is needed, or until the control task must run.
    fn handle_buffered(&mut self) -> Result<ReaderStep, Reason> {
        let context = &self.context;
        context.has_received_data.store(true, Ordering::Relaxed);
        context.peer.link.outbox.on_data_received();

        loop {
            let item = self.stream.next().map_err(protocol_error)?;
            match item {
                None => return Ok(ReaderStep::ReadOn),
                Some(StreamItem::Console(text)) => {
                    forward_output(&context.peer, OutputSource::Console, text)
                }
                Some(StreamItem::Frame(frame)) if context.peer.link.hello.get().is_none() => {
                    let hello =
                        handshake::read_hello(frame, &context.token).map_err(Reason::Protocol)?;
                    context.handle_hello(hello);
                }
                Some(StreamItem::Frame(frame)) => match handle_frame(context, frame)? {
                    ReaderStep::ReadOn => {}
                    ReaderStep::YieldToControlTask => return Ok(ReaderStep::YieldToControlTask),
                    ReaderStep::SwitchToText => self.stream.end_frames(),
                },
            }
        }
    }
}

/// What the reader must do after handling a message.
#[derive(PartialEq, Eq)]
enum ReaderStep {
    ReadOn,
    /// Let the control task run before reading the next message. The control task must first learn
    /// that the node has started, because the test may react to the next message by calling the
    /// node.
    YieldToControlTask,
    /// That was the last message. The rest of the stream is console text.
    SwitchToText,
}

/// The *home* of a mailbox address is the id of the process that has the mailbox. These are the
/// homes of all nodes of this origin. None is removed, because an address may outlive its node.
static KNOWN_MAILBOX_HOMES: Mutex<BTreeSet<u128>> = Mutex::new(BTreeSet::new());

pub(crate) fn is_known_mailbox_home(home: u128) -> bool {
    KNOWN_MAILBOX_HOMES.lock().contains(&home)
}

/// Stores what the node has said about itself in its first frame.
pub(crate) fn record_hello(peer: &Incarnation, hello: NodeHello) {
    KNOWN_MAILBOX_HOMES.lock().insert(hello.home);
    peer.identity.os_pid.store(hello.os_pid, Ordering::Relaxed);
    // If the node is a descendant of the spawned process, that process is only a prefix.
    if peer.process.has_descendant(hello.os_pid) {
        *peer.link.pid_behind_prefix.lock() = Some(hello.os_pid);
    }

    // This cannot fail, because a second hello is rejected as a protocol error.
    let _ = peer.link.hello.set(hello);
}

/// Completes the call number `seq` with `answer`, or notes the end of the cast with that number.
pub(crate) fn complete_call(peer: &Incarnation, seq: u64, answer: CallAnswer) {
    let Some(RemovedCall {
        mut call,
        should_record,
    }) = peer.link.calls.remove(seq)
    else {
        peer.link.cast_closures.lock().remove(&seq);
        return;
    };

    // Record the call before its caller wakes, because the timeline ends when that caller fails its
    // test.
    let error = answer.describe_failure().map(|text| one_line(&text));
    // `should_record` limits the rate of calls in the timeline. A failed call is always recorded.
    if should_record || error.is_some() {
        peer.activities.add_with_error(
            ActivityKind::Call,
            call.name.display_name(),
            call.started_at,
            error,
        );
    }

    if let Some(action) = call.on_answer.take() {
        action();
    }
    peer.link.unanswered.record_answer(&call.name);
    let has_succeeded = matches!(&answer, CallAnswer::Reply(result) if !value::is_err(result));
    let late_results = &peer.link.late_results;
    if has_succeeded && call.was_given_up() {
        late_results.record_late(&call.name, Instant::now());
    } else if !call.is_internal_query() {
        late_results.record_other(&call.name, call.started_at);
    }

    // The answer comes back if the test has stopped waiting for it.
    if let Some(abandoned) = call.send_answer(answer) {
        lost_errors::record_abandoned_answer(peer, &call.name, &abandoned);
    }
}

/// Ends the call number `seq`, whose caller has given it up, and whose future the node has dropped.
pub(super) fn end_cancelled_call(peer: &Incarnation, seq: u64) {
    let Some(RemovedCall { mut call, .. }) = peer.link.calls.remove(seq) else {
        return;
    };
    peer.activities.add(
        ActivityKind::Call,
        format!("{} (cancelled)", call.name).into(),
        call.started_at,
    );
    if let Some(action) = call.on_answer.take() {
        action();
    }
}

/// Forwards output to the console. The output may contain a crash notice, which means that the node
/// is crashing and is waiting to be inspected. In that case, copies the node's stack first, and
/// begins its core file.
fn forward_output(peer: &Arc<Incarnation>, source: OutputSource, bytes: &[u8]) {
    let Some((notice_range, notice)) = CrashNotice::find(bytes) else {
        peer.console.print(source, bytes);
        return;
    };

    let pid = peer.identity.os_pid();
    peer.crash_site.capture_stack(pid, notice);

    let crashing = Arc::clone(peer);
    let release = move || {
        // The send fails if the connection is closed. The node then stops waiting after a while and
        // exits.
        let seen = message::to_frame(&ToPeer::CrashSeen);
        crashing.link.outbox.send(&seen);
    };
    match peer.process.crash_watch() {
        Some(watch) => watch.write_announced_core(pid, notice, release),
        None => release(),
    }

    peer.console.print(source, &bytes[..notice_range.start]);
    peer.console.print(source, &bytes[notice_range.end..]);
}

fn protocol_error(problem: impl ToString) -> Reason {
    Reason::Protocol(problem.to_string())
}

/// Decodes and handles a frame after the hello. Fails if it violates the protocol.
fn handle_frame(context: &ConnectionContext, frame: &[u8]) -> Result<ReaderStep, Reason> {
    let peer = &context.peer;
    // A server that was built with an old release of this library encodes its panics differently.
    if peer.link.is_legacy_protocol
        && let Some((seq, panic)) = legacy_protocol::decode_panic(frame)
    {
        complete_call(peer, seq, CallAnswer::Panic(panic));
        return Ok(ReaderStep::ReadOn);
    }

    let (message, payload) = message::decode::<ToOrigin<'_>>(frame).map_err(protocol_error)?;
    if let Some(intercept) = context.intercept {
        let is_handled = intercept(context, &message, payload);
        if is_handled {
            return Ok(ReaderStep::ReadOn);
        }
    }

    handle_message(context, message, payload)
}

/// Handles one message from a node. `payload` is the rest of the frame after `message`. An error
/// means that the node has violated the protocol.
fn handle_message(
    context: &ConnectionContext,
    message: ToOrigin<'_>,
    payload: &[u8],
) -> Result<ReaderStep, Reason> {
    let peer = &context.peer;
    match message {
        ToOrigin::Reply { seq } => {
            complete_call(peer, seq, CallAnswer::Reply(buffers::copy(payload)))
        }
        ToOrigin::Panic { seq, panic } => complete_call(peer, seq, CallAnswer::Panic(panic)),
        ToOrigin::Refused { seq, refusal, text } => {
            complete_call(peer, seq, CallAnswer::Refused(refusal, text.to_owned()))
        }
        ToOrigin::Message { to, .. } if to.name() == NestedPeerCrash::MAILBOX => {
            record_nested_crashes(peer, payload)?;
        }
        ToOrigin::Message { to, .. } if to.name() == ChangeReport::MAILBOX => {
            let report = codec::from_postcard(payload).map_err(protocol_error)?;
            changed_values::record_from_node(peer, report);
        }
        ToOrigin::Message { to, .. } if to.name() == NestedPeerWarning::MAILBOX => {
            record_nested_warnings(peer, payload)?;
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
                sent_at: None,
            };
            if let Err(problem) = peer.owner.deliver(message) {
                lost_errors::record_undelivered(peer, &problem, None);
            }
        }
        ToOrigin::LocatedMessage(header) => {
            let sent_at = header.sent_at;
            if let Err(problem) = peer.owner.deliver(header.with_payload(payload)) {
                lost_errors::record_undelivered(peer, &problem, Some(sent_at));
            }
        }
        ToOrigin::Started { node } => {
            node.clone_into(&mut peer.identity.node.lock());
            context.report(ConnectionEvent::Started);
            return Ok(ReaderStep::YieldToControlTask);
        }
        ToOrigin::Note { text } => peer.console.note(text),
        ToOrigin::Lost { text } => lost_errors::record_from_node(peer, text),
        ToOrigin::Begun { seq } => peer.link.calls.record_begun(seq),
        ToOrigin::Cancelled { seq } => end_cancelled_call(peer, seq),
        ToOrigin::Pong => peer.link.probe.lock().on_pong(),
        ToOrigin::Hello { .. } => return Err(Reason::Protocol("a second hello".to_owned())),
        ToOrigin::Bye => {
            // The node has begun to exit, and will answer no more pings.
            peer.link.has_halted.store(true, Ordering::Release);
            peer.console.announcements.lock().record_halt();
            peer.link.probe.lock().on_connection_ended();
            return Ok(ReaderStep::SwitchToText);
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
    Ok(ReaderStep::ReadOn)
}

/// Records the list of unnoticed crashes among the peers that this node has started.
fn record_nested_crashes(peer: &Incarnation, payload: &[u8]) -> Result<(), Reason> {
    let unnoticed = codec::from_postcard(payload).map_err(protocol_error)?;

    let identity = &peer.identity;
    peer.incidents().set_nested_crashes(
        &identity.name,
        identity.spawned_at,
        identity.options.given.crashes,
        unnoticed,
    );
    peer.notify_owner(PeerEvent::VerdictMayChange);
    Ok(())
}

/// Records the warnings about the peers that this node has started.
fn record_nested_warnings(peer: &Incarnation, payload: &[u8]) -> Result<(), Reason> {
    let warnings: Vec<NestedPeerWarning> = codec::from_postcard(payload).map_err(protocol_error)?;
    for warning in warnings {
        peer.incidents().add(Incident::NestedWarning {
            node: Arc::clone(&peer.identity.name),
            warning,
            crashes: peer.identity.options.given.crashes,
        });
    }
    Ok(())
}

/// Forwards a peer's console output until the pipe closes, or until the process has exited and the
/// remaining output is read. `on_output` is called with the bytes of each read.
pub(crate) async fn read_console(
    peer: Arc<Incarnation>,
    source: OutputSource,
    reader: StreamReader,
    mut process_exited: watch::Receiver<bool>,
    mut on_output: impl FnMut(&[u8]) + Send,
) {
    let mut buffer = vec![0; CONSOLE_BUFFER_BYTES];
    // A crash notice may be split between two reads.
    let mut joiner = NoticeJoiner::default();

    loop {
        let read = tokio::select! {
            biased;
            () = io_thread::wait_until_set(&mut process_exited) => break,
            read = reader.read(&mut buffer) => read,
        };
        let length = match read {
            Ok(0) | Err(_) => {
                peer.console.print(source, joiner.rest());
                // The node may be closing all its descriptors. Only a ping shows whether its TCP
                // connection is still open.
                peer.link.probe.lock().on_console_closed();
                exit_detection::probe_link(&peer);
                return;
            }
            Ok(length) => length,
        };

        forward_output(&peer, source, &joiner.push(&buffer[..length]));
        on_output(&buffer[..length]);

        // Yield, so that a peer that prints continuously cannot monopolize the I/O thread.
        if length == buffer.len() {
            tokio::task::yield_now().await;
        }
    }

    // The process has exited, but a child may keep the pipe open. So read only what has arrived.
    let mut drained = 0;
    while drained < MAX_DRAIN_BYTES
        && let TryReadOutcome::Bytes(length) = reader.try_read(&mut buffer)
    {
        forward_output(&peer, source, &joiner.push(&buffer[..length]));
        on_output(&buffer[..length]);
        // A short read counts as a full one, which also limits the number of reads.
        drained += buffer.len();
    }
    peer.console.print(source, joiner.rest());

    // Kept children have a reader of their own.
    if drained >= MAX_DRAIN_BYTES && !peer.identity.options.given.keep_children {
        peer.console.note(
            "a process that left the node's process group is still printing; its output is no \
             longer shown",
        );
    }
}
