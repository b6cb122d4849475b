//! The two threads that read a connection to another node.
//!
//! The thread that reads a call also runs it, which saves the wake-up of another thread. Only one of the two runs a call
//! at a time, so the other one can always read.

use std::cell::Cell;
use std::io::{self, Read};
use std::net::TcpStream;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::diag::panic;
use crate::os::Arrivals;
use crate::util::mutex::Mutex;
use crate::util::threads;

/// How many bytes are read at once.
const CHUNK: usize = 64 << 10;

/// Takes what has arrived. An error ends the connection, and says why.
pub(super) type Consumer = Box<dyn FnMut(&[u8]) -> Result<(), String> + Send>;

thread_local! {
    static MAY_DEFER: Cell<bool> = const { Cell::new(false) };
    static DEFERRED: Cell<Option<Box<dyn FnOnce()>>> = const { Cell::new(None) };
}

/// Whether this thread is a reader that is free to run a call.
pub(crate) fn may_defer() -> bool {
    MAY_DEFER.get()
}

/// Runs `call` on this thread, after it has handled all that it has read. [`may_defer`] must be true.
pub(crate) fn defer(call: Box<dyn FnOnce()>) {
    MAY_DEFER.set(false);
    DEFERRED.set(Some(call));
}

struct Readers {
    stream: Arc<TcpStream>,
    arrivals: Arrivals,
    /// With the sender of the reason for the end. `None` after the end.
    consumer: Mutex<Option<(Consumer, oneshot::Sender<String>)>>,
    /// Held by the thread that runs a call.
    busy: Mutex<()>,
}

/// Reads the non-blocking `stream` until it ends or is shut down. Returns why it ended.
pub(super) async fn read(stream: Arc<TcpStream>, consumer: Consumer) -> io::Result<String> {
    let arrivals = Arrivals::new(&stream)?;
    let (ended, why) = oneshot::channel();
    let readers =
        Arc::new(Readers { stream, arrivals, consumer: Mutex::new(Some((consumer, ended))), busy: Mutex::new(()) });
    for readers in [Arc::clone(&readers), readers] {
        threads::spawn_for_calls("peer-dist", move || readers.run())?;
    }
    why.await.map_err(io::Error::other)
}

impl Readers {
    fn run(&self) {
        let mut chunk = vec![0; CHUNK];
        loop {
            let Ok(is_ending) = self.arrivals.wait(&self.stream) else { continue };
            let busy = self.busy.try_lock();
            MAY_DEFER.set(busy.is_some());
            let read = self.consume(&mut chunk);
            MAY_DEFER.set(false);
            if read.is_none_or(|bytes| bytes == CHUNK) || is_ending {
                self.arrivals.repeat(&self.stream);
            }
            if let Some(call) = DEFERRED.take() {
                panic::quietly(call);
            }
            if read.is_none() {
                return;
            }
        }
    }

    /// Reads once. Returns the number of bytes, or `None` at the end.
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
        // Fails if the connection has ended for another reason.
        let _ = state.take()?.1.send(why);
        None
    }
}
