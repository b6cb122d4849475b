//! The two threads that read a connection to another node.
//!
//! The thread that reads a call request also runs the function, which avoids waking another thread.
//! Only one of the two threads runs a function at a time, so the other thread can always read.

use std::cell::Cell;
use std::io::{self, Read};
use std::net::TcpStream;
use std::sync::Arc;

use peer_base::os::StreamReadiness;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use tokio::sync::oneshot;

use crate::diag::panic;

/// How many bytes are read at once.
const READ_BUFFER_SIZE: usize = 64 << 10;

/// A callback that consumes received bytes. If it returns an error, the connection is closed with
/// that text as the reason.
pub(crate) type ByteConsumer = Box<dyn FnMut(&[u8]) -> Result<(), String> + Send>;

thread_local! {
    /// Whether this thread is consuming bytes, holds the `call_permit`, and has no call yet.
    static MAY_DEFER: Cell<bool> = const { Cell::new(false) };
    /// The call that this thread runs after it has consumed the bytes.
    static DEFERRED: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) };
}

/// Whether this thread is one of the two reader threads, and may run a function now.
pub(crate) fn can_run_on_reader() -> bool {
    MAY_DEFER.get()
}

/// Schedules `call` to run on this thread, after the thread has handled all the data that it has
/// read. [`can_run_on_reader`] must be true.
pub(crate) fn run_after_reading(call: Box<dyn FnOnce()>) {
    MAY_DEFER.set(false);
    DEFERRED.set(Some(call));
}

struct OpenConnection {
    consumer: ByteConsumer,
    /// Reports why the connection ended.
    reason_sender: oneshot::Sender<String>,
}

struct ReaderThreads {
    stream: Arc<TcpStream>,
    readiness: StreamReadiness,
    /// `None` after the connection has ended.
    state: Mutex<Option<OpenConnection>>,
    /// A lock that a reader thread holds while it runs a function.
    call_permit: Mutex<()>,
}

/// Reads the non-blocking `stream` until it ends or is shut down. Returns why it ended.
pub(crate) async fn read_until_closed(
    stream: Arc<TcpStream>,
    consumer: ByteConsumer,
) -> io::Result<String> {
    let readiness = StreamReadiness::new(&stream)?;
    let (reason_sender, reason_receiver) = oneshot::channel();
    let readers = Arc::new(ReaderThreads {
        stream,
        readiness,
        state: Mutex::new(Some(OpenConnection {
            consumer,
            reason_sender,
        })),
        call_permit: Mutex::new(()),
    });

    for readers in [Arc::clone(&readers), readers] {
        threads::spawn_for_calls("peer-dist", move || readers.run())?;
    }
    reason_receiver.await.map_err(io::Error::other)
}

impl ReaderThreads {
    /// The loop of each of the two threads. It returns when the connection has ended.
    fn run(&self) {
        let mut chunk = vec![0; READ_BUFFER_SIZE];
        loop {
            let Ok(is_eof_pending) = self.readiness.wait(&self.stream) else {
                // A signal has interrupted the wait.
                continue;
            };

            // The consumer may defer a call to this thread only if the other thread runs none. The
            // permit is held until that call has returned, below.
            let permit = self.call_permit.try_lock();
            MAY_DEFER.set(permit.is_some());
            let byte_count = self.consume(&mut chunk);
            MAY_DEFER.set(false);

            // An arrival wakes only one thread, once. Wake a thread again if data may be left, or
            // if the other thread has to see the end of the connection.
            let has_ended = byte_count.is_none();
            let is_buffer_full = byte_count == Some(READ_BUFFER_SIZE);
            if is_buffer_full || is_eof_pending || has_ended {
                self.readiness.rearm(&self.stream);
            }

            if let Some(call) = DEFERRED.take() {
                // Run the call. A panic in it must not end this reader.
                panic::ignore_panic(call);
            }
            if has_ended {
                return;
            }
        }
    }

    /// Reads once, and passes the bytes to the consumer. Returns the number of bytes, or `None` if
    /// the connection has ended.
    fn consume(&self, chunk: &mut [u8]) -> Option<usize> {
        let mut state = self.state.lock();
        let consumer = &mut state.as_mut()?.consumer;
        let reason = match (&*self.stream).read(chunk) {
            Ok(0) => "it closed the connection".to_owned(),
            Ok(byte_count) => match consumer(&chunk[..byte_count]) {
                Ok(()) => return Some(byte_count),
                Err(reason) => reason,
            },
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Some(0),
            Err(error) => error.to_string(),
        };

        let connection = state.take()?;
        // The send fails if the connection has already ended for another reason.
        let _ = connection.reason_sender.send(reason);
        None
    }
}
