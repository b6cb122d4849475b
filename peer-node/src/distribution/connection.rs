//! A connection to another node, after the handshake. It reads frames, queues outgoing frames, and
//! sends ticks (keep-alive frames).
//!
//! A sender appends its frame to the queue, and at once writes as much as the socket accepts.
//! [`DistConnection::serve`] writes the rest on the I/O thread, where it also sends the ticks. The
//! threads in [`readers`] read the socket.
//!
//! The *ticktime* is how long the other node may be silent before it counts as lost.

use std::convert::Infallible;
use std::fmt;
use std::io::{self, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use peer_base::util::buffers;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{self, Deadline};
use tokio::sync::Notify;

use super::control::{LENGTH_PREFIX_BYTES, MAX_FRAME_BYTES};
use super::handshake::CapabilityFlags;

pub(crate) mod readers;

/// An incoming tick is answered only if this node has sent nothing for this long. Otherwise two
/// nodes would keep answering each other's ticks. Must be less than a quarter of
/// `SHORTEST_TICKTIME`.
const MIN_IDLE_BEFORE_TICK_REPLY: Duration = Duration::from_millis(500);
/// How long a spawn reply is held back, so that it can be sent together with the result of the
/// spawned function.
const MAX_FRAME_DELAY: Duration = Duration::from_millis(1);

/// Senders wait while the send queue holds more than this many bytes.
const MAX_QUEUED_BYTES: usize = 1 << 20;
/// A tick: an empty frame that shows that the sender is alive.
const TICK: [u8; 4] = [0; 4];
/// The other node counts as lost after this many consecutive checks find that it has sent nothing.
/// A check runs every quarter of the ticktime.
const MAX_SILENT_CHECKS: u32 = 4;

/// Why a connection ended.
pub(super) enum DisconnectReason {
    /// The other node sent nothing for the whole ticktime. The field holds the ticktime.
    Silent(Duration),
    Other(String),
}

impl fmt::Display for DisconnectReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Silent(ticktime) => {
                write!(
                    f,
                    "it was silent for {}, the `net_ticktime`",
                    timeouts::format_duration(*ticktime)
                )
            }
            Self::Other(reason) => f.write_str(reason),
        }
    }
}

#[derive(Debug)]
pub(super) struct DistConnection {
    /// The non-blocking socket. It is not registered with the I/O thread, because every incoming
    /// message would then wake that thread.
    stream: Arc<TcpStream>,
    pub(super) capabilities: CapabilityFlags,
    queue: Mutex<SendQueue>,
    /// Notified when the queue has something to write.
    write_needed: Notify,
    /// Notified when a frame is held back to be sent together with the next frame.
    frame_delayed: Notify,
    /// Notified when the send queue has shrunk and is not full.
    space_available: Notify,
    /// How many bytes have arrived since `tick_until_silent` last checked for silence.
    received_bytes: AtomicUsize,
}

#[derive(Debug)]
struct SendQueue {
    bytes: Vec<u8>,
    /// How many bytes at the start of `bytes` have already been written.
    written: usize,
    is_closed: bool,
    last_sent: Instant,
}

impl DistConnection {
    pub(super) fn new(stream: TcpStream, capabilities: CapabilityFlags) -> Self {
        let queue = SendQueue {
            bytes: Vec::new(),
            written: 0,
            is_closed: false,
            last_sent: timeouts::now(),
        };

        Self {
            stream: Arc::new(stream),
            capabilities,
            queue: Mutex::new(queue),
            write_needed: Notify::new(),
            frame_delayed: Notify::new(),
            space_available: Notify::new(),
            received_bytes: AtomicUsize::new(0),
        }
    }

    /// Sends a frame after all earlier ones. Returns false if the connection is closed.
    pub(super) fn send(&self, head: &[u8], payload: &[u8]) -> bool {
        let Some(mut queue) = self.enqueue(head, payload) else {
            return false;
        };

        // Ignore the result: the I/O thread writes any remaining bytes, and detects errors.
        let _ = queue.write(&self.stream);
        if !queue.bytes.is_empty() {
            self.write_needed.notify_one();
        }
        // The write may also have sent earlier frames, and so have made room for other senders.
        if !queue.is_full() {
            self.space_available.notify_waiters();
        }
        true
    }

    /// Queues a frame to be sent together with the next frame, or after [`MAX_FRAME_DELAY`] if no
    /// other frame follows. Returns false if the connection is closed.
    pub(super) fn send_with_next(&self, head: &[u8], payload: &[u8]) -> bool {
        let is_queued = self.enqueue(head, payload).is_some();
        self.frame_delayed.notify_one();
        is_queued
    }

    /// Appends a frame, and returns the locked queue. Returns `None` if the connection is closed.
    fn enqueue(&self, head: &[u8], payload: &[u8]) -> Option<MutexGuard<'_, SendQueue>> {
        let mut queue = self.queue.lock();
        if queue.is_closed {
            return None;
        }

        queue.bytes.extend_from_slice(head);
        buffers::extend(&mut queue.bytes, payload);
        queue.last_sent = timeouts::now();
        Some(queue)
    }

    /// Waits until the queue is not full, or the connection is closed.
    pub(super) async fn wait_for_space(&self) {
        self.wait_until(|queue| !queue.is_full()).await;
    }

    /// Waits until the queue is written, or the connection is closed.
    pub(super) async fn flush(&self) {
        self.wait_until(|queue| queue.bytes.is_empty()).await;
    }

    /// Waits until the queue meets a condition, which must hold for an empty queue. Closing empties
    /// the queue, and so ends the wait.
    async fn wait_until(&self, is_met: fn(&SendQueue) -> bool) {
        loop {
            let notified = self.space_available.notified();
            // Register for notifications before checking the condition, so that none is missed.
            tokio::pin!(notified);
            notified.as_mut().enable();

            if is_met(&self.queue.lock()) {
                return;
            }
            notified.await;
        }
    }

    /// Closes the connection, and discards unsent data.
    pub(super) fn close(&self) {
        let mut queue = self.queue.lock();
        queue.is_closed = true;
        queue.bytes = Vec::new();
        queue.written = 0;

        // The shutdown fails if the other side has already closed the connection, which is
        // harmless.
        let _ = self.stream.shutdown(Shutdown::Both);
        drop(queue);
        self.space_available.notify_waiters();
    }

    /// Reads frames, writes the queue and sends ticks, until the connection ends. Returns why it
    /// ended.
    ///
    /// `handle_frame` gets each frame except the ticks, and returns whether the frame is valid.
    /// [`tick_until_silent`](Self::tick_until_silent) explains `probe`.
    pub(super) async fn serve(
        self: &Arc<Self>,
        ticktime: Duration,
        probe: impl Fn(),
        handle_frame: impl FnMut(&[u8]) -> bool + Send + 'static,
    ) -> DisconnectReason {
        let mut reader = std::pin::pin!(self.read_frames(handle_frame));
        let reason = tokio::select! {
            reason = &mut reader => {
                self.close();
                return DisconnectReason::Other(reason);
            }
            Err(error) = self.write_queued() => DisconnectReason::Other(error.to_string()),
            never = self.flush_delayed_frames() => match never {},
            () = self.tick_until_silent(ticktime, probe) => DisconnectReason::Silent(ticktime),
        };

        self.close();
        // Let the reader finish first. Processes must receive the messages that have already
        // arrived before they learn that the connection is lost.
        reader.await;
        reason
    }

    /// Reads until the connection ends, and returns why it ended.
    async fn read_frames(
        self: &Arc<Self>,
        mut handle_frame: impl FnMut(&[u8]) -> bool + Send + 'static,
    ) -> String {
        let connection = Arc::clone(self);
        let mut splitter = FrameSplitter::default();
        let consume = move |bytes: &[u8]| {
            connection
                .received_bytes
                .fetch_add(bytes.len(), Ordering::Relaxed);

            let is_valid = splitter.add(bytes, &mut |frame| {
                if frame.is_empty() {
                    connection.answer_tick();
                    true
                } else {
                    handle_frame(frame)
                }
            });
            if is_valid {
                Ok(())
            } else {
                Err("it sent an invalid message".to_owned())
            }
        };

        let reason = readers::read_until_closed(Arc::clone(&self.stream), Box::new(consume)).await;
        reason.unwrap_or_else(|error| format!("this node cannot read the connection: {error}"))
    }

    /// Writes the bytes that senders have left in the queue. Returns only when a write fails.
    async fn write_queued(&self) -> io::Result<Infallible> {
        loop {
            self.write_needed.notified().await;
            while !self.queue.lock().bytes.is_empty() {
                match self.write_once() {
                    Ok(()) => {}
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        self.wait_until_writable().await?;
                    }
                    Err(error) => return Err(error),
                }
            }
        }
    }

    fn write_once(&self) -> io::Result<()> {
        let mut queue = self.queue.lock();
        queue.write(&self.stream)?;
        if !queue.is_full() {
            self.space_available.notify_waiters();
        }
        Ok(())
    }

    /// Registers a copy of the socket with the I/O thread, only for the time of the wait.
    async fn wait_until_writable(&self) -> io::Result<()> {
        let stream = tokio::net::TcpStream::from_std(self.stream.try_clone()?)?;
        stream.writable().await
    }

    /// Makes sure that a frame from `send_with_next` is written after a short delay, even if no
    /// other frame follows it.
    async fn flush_delayed_frames(&self) -> Infallible {
        loop {
            self.frame_delayed.notified().await;
            Deadline::after(MAX_FRAME_DELAY).wait().await;
            self.write_needed.notify_one();
        }
    }

    /// Sends ticks, and returns when the other node has been silent for too long.
    ///
    /// A live node can be silent too, because Erlang nodes do not answer ticks and may have a
    /// longer ticktime. So halfway to the limit, this method calls `probe`, which sends a request
    /// that the other node must answer.
    async fn tick_until_silent(&self, ticktime: Duration, probe: impl Fn()) {
        // Count checks instead of elapsed time. If this process was suspended, much time has
        // passed, but data from the other node may be waiting unread.
        let mut silent_checks = 0;
        while silent_checks < MAX_SILENT_CHECKS {
            Deadline::after(ticktime / MAX_SILENT_CHECKS).wait().await;

            let received_bytes = self.received_bytes.swap(0, Ordering::Relaxed);
            if received_bytes == 0 {
                silent_checks += 1;
            } else {
                silent_checks = 0;
            }

            self.send_tick();
            let is_halfway = silent_checks == MAX_SILENT_CHECKS / 2;
            // The probe monitors a registered name, which not every node supports.
            if is_halfway && self.capabilities.has(CapabilityFlags::MONITOR_NAME) {
                probe();
            }
        }
    }

    /// Answers an incoming tick, because the other node may have a shorter ticktime than this node.
    fn answer_tick(&self) {
        let idle_time = timeouts::now().saturating_duration_since(self.queue.lock().last_sent);
        if idle_time > MIN_IDLE_BEFORE_TICK_REPLY {
            self.send_tick();
        }
    }

    fn send_tick(&self) {
        // No tick is needed if the queue holds data, because any data is a sign of life.
        if self.queue.lock().bytes.is_empty() {
            self.send(&TICK, &[]);
        }
    }
}

impl SendQueue {
    fn is_full(&self) -> bool {
        self.bytes.len() - self.written > MAX_QUEUED_BYTES
    }

    /// Writes as many queued bytes as the kernel accepts.
    fn write(&mut self, mut stream: &TcpStream) -> io::Result<()> {
        if self.bytes.is_empty() {
            return Ok(());
        }

        self.written += stream.write(&self.bytes[self.written..])?;
        if self.written == self.bytes.len() {
            self.written = 0;
            buffers::clear(&mut self.bytes);
        } else if self.written > self.bytes.len() / 2 {
            // Removing the written bytes moves the rest, so do it only once the rest is the smaller
            // part.
            self.bytes.drain(..self.written);
            self.written = 0;
        }
        Ok(())
    }
}

/// Splits a byte stream into frames. Each frame has a four-byte length prefix.
#[derive(Debug, Default)]
struct FrameSplitter {
    /// The incomplete frame received so far, including its length prefix.
    partial: Vec<u8>,
}

impl FrameSplitter {
    /// Consumes `bytes`, and passes each complete frame to `handle_frame`. Returns false if that
    /// returns false or a frame is too long. Allocates memory only for bytes that have arrived.
    fn add(&mut self, mut bytes: &[u8], handle_frame: &mut dyn FnMut(&[u8]) -> bool) -> bool {
        loop {
            let wanted_bytes = match self.announced_length() {
                None => LENGTH_PREFIX_BYTES,
                Some(length) if length > MAX_FRAME_BYTES => return false,
                Some(length) => LENGTH_PREFIX_BYTES + length,
            };
            let missing_bytes = wanted_bytes - self.partial.len();

            if missing_bytes == 0 {
                let is_valid = handle_frame(&self.partial[LENGTH_PREFIX_BYTES..]);
                if !is_valid {
                    return false;
                }
                buffers::clear(&mut self.partial);
            } else if bytes.is_empty() {
                return true;
            } else {
                let (chunk, rest) = bytes.split_at(missing_bytes.min(bytes.len()));
                buffers::extend(&mut self.partial, chunk);
                bytes = rest;
            }
        }
    }

    /// Returns the length of the current frame, or `None` if its prefix is still incomplete.
    fn announced_length(&self) -> Option<usize> {
        let prefix = self.partial.first_chunk()?;
        Some(u32::from_be_bytes(*prefix) as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_arrive_whole_however_they_are_cut() {
        let stream = [&[0, 0, 0, 2, 7, 8][..], &TICK, &[0, 0, 0, 1, 9]].concat();
        for cut in 0..stream.len() {
            let mut frames = FrameSplitter::default();
            let mut taken = Vec::new();
            for part in [&stream[..cut], &stream[cut..]] {
                assert!(frames.add(part, &mut |frame| {
                    taken.push(frame.to_vec());
                    true
                }));
            }
            assert_eq!(taken, [&[7, 8][..], &[], &[9]]);
        }
        assert!(!FrameSplitter::default().add(&[255; 4], &mut |_| true));
    }
}
