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
    static MAY_DEFER: Cell<bool> = const { Cell::new(false) };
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

struct ReaderThreads {
    stream: Arc<TcpStream>,
    arrivals: StreamReadiness,
    /// The consumer, and the channel that reports why the connection ended. `None` after the
    /// connection has ended.
    consumer: Mutex<Option<(ByteConsumer, oneshot::Sender<String>)>>,
    /// A lock that a reader thread holds while it runs a function.
    busy: Mutex<()>,
}

/// Reads the non-blocking `stream` until it ends or is shut down. Returns why it ended.
pub(crate) async fn read_until_closed(
    stream: Arc<TcpStream>,
    consumer: ByteConsumer,
) -> io::Result<String> {
    let arrivals = StreamReadiness::new(&stream)?;
    let (ended, why) = oneshot::channel();
    let readers = Arc::new(ReaderThreads {
        stream,
        arrivals,
        consumer: Mutex::new(Some((consumer, ended))),
        busy: Mutex::new(()),
    });
    for readers in [Arc::clone(&readers), readers] {
        threads::spawn_for_calls("peer-dist", move || readers.run())?;
    }
    why.await.map_err(io::Error::other)
}

impl ReaderThreads {
    fn run(&self) {
        let mut chunk = vec![0; READ_BUFFER_SIZE];
        loop {
            let Ok(is_ending) = self.arrivals.wait(&self.stream) else {
                continue;
            };
            let busy = self.busy.try_lock();
            MAY_DEFER.set(busy.is_some());
            let read = self.consume(&mut chunk);
            MAY_DEFER.set(false);
            if read.is_none_or(|bytes| bytes == READ_BUFFER_SIZE) || is_ending {
                self.arrivals.rearm(&self.stream);
            }
            if let Some(call) = DEFERRED.take() {
                panic::ignore_drop_panic(call);
            }
            if read.is_none() {
                return;
            }
        }
    }

    /// Reads once, and passes the bytes to the consumer. Returns the number of bytes, or `None` if
    /// the connection has ended.
    fn consume(&self, chunk: &mut [u8]) -> Option<usize> {
        let mut state = self.consumer.lock();
        let (consumer, _) = state.as_mut()?;
        let why = match (&*self.stream).read(chunk) {
            Ok(0) => "it closed the connection".to_owned(),
            Ok(bytes) => match consumer(&chunk[..bytes]) {
                Ok(()) => return Some(bytes),
                Err(why) => why,
            },
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Some(0),
            Err(error) => error.to_string(),
        };
        // The send fails if the connection has already ended for another reason.
        let _ = state.take()?.1.send(why);
        None
    }
}
