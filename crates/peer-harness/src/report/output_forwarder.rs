//! Prints the output of a plain test's peers into the test's captured output, as it arrives.
//! Libtest shows that output only if the test fails, and ignores the lines that arrive after the
//! test has returned.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use peer_base::util::threads;
use peer_runtime::facade::scope::LiveOutputSink;
use tokio::sync::oneshot;

use super::notes;
use super::plain_test::print_captured;

/// How many bytes are forwarded. Libtest keeps them all in memory.
const MAX_FORWARDED_BYTES: usize = 16 << 20;
/// How long a test waits for the lines so far to be printed.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

enum ForwarderMessage {
    Line(String),
    /// Holds the sender of a channel. Dropping it tells the receiver that the earlier lines are
    /// printed.
    Flush(Box<dyn Send>),
    End,
}

pub(crate) struct OutputForwarder {
    sender: mpsc::Sender<ForwarderMessage>,
}

impl OutputForwarder {
    /// Starts the forwarding thread, or returns `None` if that fails. Must be called on a thread of
    /// the test, because the new thread inherits libtest's output capture from its creator.
    pub(crate) fn start() -> Option<Self> {
        let (sender, receiver) = mpsc::channel();
        threads::spawn("peer-output", move || forward(receiver)).ok()?;
        Some(Self { sender })
    }

    pub(crate) fn output_callback(&self) -> LiveOutputSink {
        let sender = self.sender.clone();
        Arc::new(move |line| {
            let line = notes::render_live_line(&line);
            // A send fails only after the test has ended.
            let _ = sender.send(ForwarderMessage::Line(line));
        })
    }

    /// Returns a function that begins a flush. Its channel closes once the lines so far are printed.
    pub(crate) fn flush_callback(
        &self,
    ) -> impl Fn() -> oneshot::Receiver<()> + Send + Sync + use<> {
        let sender = self.sender.clone();
        move || {
            let (flushed_sender, flushed_receiver) = oneshot::channel::<()>();
            // After the end of the test, the send fails, which also closes the channel.
            let _ = sender.send(ForwarderMessage::Flush(Box::new(flushed_sender)));
            flushed_receiver
        }
    }

    /// Waits until the lines so far are printed, for at most `FLUSH_TIMEOUT`.
    pub(crate) fn flush(&self) {
        let (flushed_sender, flushed_receiver) = mpsc::channel::<()>();
        let sent = self
            .sender
            .send(ForwarderMessage::Flush(Box::new(flushed_sender)));
        if sent.is_ok() {
            let _ = flushed_receiver.recv_timeout(FLUSH_TIMEOUT);
        }
    }
}

impl Drop for OutputForwarder {
    fn drop(&mut self) {
        // The channel would not close by itself, because the callbacks have senders, too.
        let _ = self.sender.send(ForwarderMessage::End);
    }
}

/// The main function of the forwarding thread.
fn forward(receiver: mpsc::Receiver<ForwarderMessage>) {
    let mut total_bytes = 0;
    for message in receiver {
        match message {
            ForwarderMessage::Line(_) if total_bytes >= MAX_FORWARDED_BYTES => {}
            ForwarderMessage::Line(line) => {
                total_bytes += line.len();
                if total_bytes < MAX_FORWARDED_BYTES {
                    print_captured(&line);
                } else {
                    print_captured("[peer] the later output is left out");
                }
            }
            ForwarderMessage::Flush(flushed_sender) => drop(flushed_sender),
            ForwarderMessage::End => return,
        }
    }
}
