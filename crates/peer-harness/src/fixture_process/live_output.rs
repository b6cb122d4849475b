//! Passes the output of this process's peers to a test process that shows it live: the *follower*.
//!
//! The lines wait in a bounded queue, so those between two test processes are not lost. One
//! follower reads the queue at a time, so each line is shown once.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_runtime::facade::os::local_connection::LocalStream;
use peer_runtime::facade::scope::LiveOutputSink;

use crate::event::{EventSink, RunEvent, RunEventReceiver, event_channel};
use crate::run::shared::output_follower;
use crate::run::shared::wire::{self, LiveMessage};

/// How long [`flush`] waits for a follower that does not read.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

/// Set only if the run shows the output live.
static QUEUE: OnceLock<LineQueue> = OnceLock::new();

struct LineQueue {
    sink: EventSink,
    /// The current follower holds this lock.
    reader: Mutex<QueueReader>,
    /// Includes the followers that wait for their turn.
    follower_count: AtomicUsize,
}

struct QueueReader {
    events: RunEventReceiver,
    /// The message that could not be sent to the previous follower, because that had exited.
    unsent: Option<LiveMessage>,
}

/// Makes this process queue the output of its peers. The fixture processes that it starts do so, too.
pub(super) fn enable() {
    let (sink, events) = event_channel();
    output_follower::enable_without_following();

    let reader = QueueReader {
        events,
        unsent: None,
    };
    QUEUE.get_or_init(|| LineQueue {
        sink,
        reader: Mutex::new(reader),
        follower_count: AtomicUsize::new(0),
    });
}

/// Returns the callback for the output of the hook or function `owner`, if that is shown live.
pub(super) fn callback(owner: &str) -> Option<LiveOutputSink> {
    Some(QUEUE.get()?.sink.shared_output_callback(owner))
}

/// Sends the output to the follower at `stream`, until that is gone.
pub(super) fn serve_follower(stream: &LocalStream) {
    let Some(queue) = QUEUE.get() else {
        return;
    };

    queue.follower_count.fetch_add(1, Ordering::SeqCst);
    // An error means that the follower has exited.
    let _ = wire::send(stream, &()).and_then(|()| queue.reader.lock().send_all(stream));
    queue.follower_count.fetch_sub(1, Ordering::SeqCst);
}

/// Waits until the follower has received the lines so far. Call it before a reply after which the
/// follower may exit.
pub(super) fn flush() {
    let Some(queue) = QUEUE.get() else {
        return;
    };
    if queue.follower_count.load(Ordering::SeqCst) == 0 {
        return;
    }

    // The process is not exiting. The event is only a marker behind the queued lines.
    let (printed, received) = mpsc::sync_channel(1);
    queue.sink.send(RunEvent::ProcessExits {
        running: Vec::new(),
        printed,
    });
    // If the wait times out, the lines are sent later.
    let _ = received.recv_timeout(FLUSH_TIMEOUT);
}

impl QueueReader {
    fn send_all(&mut self, stream: &LocalStream) -> io::Result<()> {
        if let Some(message) = self.unsent.take() {
            self.send_or_keep(stream, message)?;
        }

        while let Ok(event) = self.events.recv_timeout(Duration::MAX) {
            match event {
                Some(RunEvent::Output(output)) => {
                    let message = LiveMessage::Line {
                        owner: output.name.to_string(),
                        node: output.line.node,
                        label: output.line.label,
                        text: output.line.text,
                    };
                    self.send_or_keep(stream, message)?;
                }
                Some(RunEvent::OutputDropped { lines }) => {
                    self.send_or_keep(stream, LiveMessage::Dropped { lines })?;
                }
                Some(RunEvent::ProcessExits { printed, .. }) => {
                    wire::send(stream, &LiveMessage::Flush)?;
                    wire::receive::<()>(stream)?;
                    drop(printed);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn send_or_keep(&mut self, stream: &LocalStream, message: LiveMessage) -> io::Result<()> {
        let sent = wire::send(stream, &message);
        if sent.is_err() {
            self.unsent = Some(message);
        }
        sent
    }
}
