//! Prints the output of a plain test's peers into the test's captured output, as it arrives.
//! Libtest shows that output only if the test fails, and ignores the lines that arrive after the
//! test has returned.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use peer_base::util::threads;
use peer_runtime::scope::LiveOutputSink;

use super::notes;
use super::plain_test::print_captured;

/// How many bytes are forwarded. Libtest keeps them all in memory.
const MAX_FORWARDED_BYTES: usize = 16 << 20;
/// How long a test waits for the lines so far to be printed.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

enum ForwarderMessage {
    Line(String),
    /// Dropping the sender tells the test that the earlier lines are printed.
    Flush(mpsc::Sender<()>),
    End,
}

pub(crate) struct OutputForwarder(mpsc::Sender<ForwarderMessage>);

impl OutputForwarder {
    /// Must be called on a thread of the test, whose capture the new thread inherits.
    pub(crate) fn start() -> Option<Self> {
        let (sender, messages) = mpsc::channel();
        let forward = move || {
            let mut printed = 0;
            for message in messages {
                match message {
                    ForwarderMessage::Line(line) if printed < MAX_FORWARDED_BYTES => {
                        printed += line.len();
                        print_captured(if printed < MAX_FORWARDED_BYTES {
                            &line
                        } else {
                            "[peer] the later output is left out"
                        });
                    }
                    ForwarderMessage::Line(_) => {}
                    ForwarderMessage::Flush(done) => drop(done),
                    ForwarderMessage::End => return,
                }
            }
        };
        threads::spawn("peer-output", forward)
            .ok()
            .map(|()| Self(sender))
    }

    pub(crate) fn output_callback(&self) -> LiveOutputSink {
        let sender = self.0.clone();
        // A send fails only after the test has ended.
        Arc::new(move |label, line| {
            drop(sender.send(ForwarderMessage::Line(notes::render_live_line(
                label.as_deref(),
                &line,
            ))))
        })
    }

    pub(crate) fn flush(&self) {
        let (done, printed) = mpsc::channel();
        let _ = self
            .0
            .send(ForwarderMessage::Flush(done))
            .map(|()| printed.recv_timeout(FLUSH_TIMEOUT));
    }
}

impl Drop for OutputForwarder {
    fn drop(&mut self) {
        let _ = self.0.send(ForwarderMessage::End);
    }
}
