//! A wait for a line that a peer prints.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::incarnation::Incarnation;
use super::line::Line;
use super::line_reader::{LineReader, Next};
use super::spool::Loss;
use crate::api::verdict::Observation;
use crate::diag::error::{Error, ErrorKind};
use crate::diag::reason::Reason;
use crate::diag::state::PeerState;
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::timeouts::{CALL, Deadline, display};

/// The line that [`Peer::wait_for_line`](crate::Peer::wait_for_line) waits for: one that contains a text, or one for
/// which a closure returns `true`.
///
/// A line is matched without its colours. For a text, and for a closure that captures nothing, it is then also tried as
/// it is, so these can look for an escape sequence.
///
/// ```
/// use peer::LinePattern;
/// let patterns = [LinePattern::from("ready"), LinePattern::from(|line: &str| line.ends_with(":7000"))];
/// # drop(patterns);
/// ```
pub struct LinePattern {
    matches: Box<dyn FnMut(&str) -> bool + Send>,
    /// The name of the line in errors.
    name: String,
    /// Whether it may see a line twice. A closure with state may count lines.
    is_stateless: bool,
    /// The length of the text that it searches for; 0 for a closure.
    length: usize,
    /// For each stream, the end of the last piece of a very long line, where the text may have begun.
    begun: [Vec<u8>; 2],
}

impl LinePattern {
    fn accepts(&mut self, line: &Line) -> bool {
        self.accepts_alone(line) || self.spans_pieces(line)
    }

    /// Whether the text begins in the previous piece of a very long line, and ends in this one.
    fn spans_pieces(&mut self, line: &Line) -> bool {
        let (bytes, begun) = (line.bytes(), &mut self.begun[usize::from(line.is_stderr())]);
        let mut seam = std::mem::take(begun);
        if bytes.last() != Some(&b'\n') {
            begun.extend_from_slice(&bytes[bytes.len().saturating_sub(self.length)..]);
        }
        if seam.is_empty() {
            return false;
        }
        seam.extend(bytes.iter().take(self.length));
        self.accepts_alone(&Line::new(seam, line.time(), line.is_stderr()))
    }

    fn accepts_alone(&mut self, line: &Line) -> bool {
        if !line.text().contains('\x1b') {
            return (self.matches)(line.text());
        }
        (self.matches)(&line.plain_text()) || (self.is_stateless && (self.matches)(line.text()))
    }
}

impl From<String> for LinePattern {
    fn from(text: String) -> Self {
        let (name, length) = (format!("a line that contains {text:?}"), text.len());
        let matches = Box::new(move |line: &str| line.contains(&text));
        Self { matches, name, is_stateless: true, length, begun: Default::default() }
    }
}

impl From<&str> for LinePattern {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<&String> for LinePattern {
    fn from(text: &String) -> Self {
        text.clone().into()
    }
}

impl<F: FnMut(&str) -> bool + Send + 'static> From<F> for LinePattern {
    fn from(matches: F) -> Self {
        Self {
            matches: Box::new(matches),
            name: "a line that the closure accepts".to_owned(),
            is_stateless: size_of::<F>() == 0,
            length: 0,
            begun: Default::default(),
        }
    }
}

impl fmt::Debug for LinePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LinePattern").field(&self.name).finish()
    }
}

/// A wait for a line: a `'static` future.
///
/// [`Peer::next_line`](crate::Peer::next_line) and [`Peer::wait_for_line`](crate::Peer::wait_for_line) create it. It
/// waits 5 s, unless [`timeout`](Self::timeout) sets another limit.
///
/// ```
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let cat = peer::start(StartOptions::new().program("cat").input(Input::Fed)).await?;
/// let echoed: peer::LineWait = cat.wait_for_line("two");
/// cat.input("one\ntwo\n")?;
/// assert_eq!(echoed.timeout(Duration::from_secs(30)).await?, "two");
/// # cat.stop().await?; Ok(()) }
/// ```
#[must_use = "this does not wait until it is awaited"]
pub struct LineWait {
    peer: Arc<Incarnation>,
    reader: Arc<Mutex<LineReader>>,
    /// `None` accepts any line.
    pattern: Option<LinePattern>,
    timeout: Duration,
    /// Set by the first poll.
    running: Option<RunningWait>,
}

type RunningWait = Pin<Box<dyn Future<Output = Result<Line, Error>> + Send>>;

impl LineWait {
    pub(super) fn new(peer: Arc<Incarnation>, reader: Arc<Mutex<LineReader>>, pattern: Option<LinePattern>) -> Self {
        peer.observe(Observation::Output);
        Self { peer, reader, pattern, timeout: CALL, running: None }
    }

    /// Sets the time limit, from the first poll. It can be [`UNLIMITED`](crate::UNLIMITED).
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Skips what the peer has printed so far. Use it for a line that the peer prints more than once.
    ///
    /// ```
    /// use peer::prelude::*;
    /// # #[tokio::main] async fn main() -> peer::Result {
    /// let cat = peer::start(StartOptions::new().program("cat").input(Input::Fed)).await?;
    /// for request in ["get 1\n", "get 2\n"] {
    ///     let served = cat.wait_for_line("get").from_now();
    ///     cat.input(request)?;
    ///     assert_eq!(served.await?, request.trim_end());
    /// }
    /// # cat.stop().await?; Ok(()) }
    /// ```
    pub fn from_now(self) -> Self {
        *self.reader.lock() = self.peer.console.reader_at_end();
        self
    }
}

/// Why a wait ends without its line.
enum Miss {
    Lost(Loss),
    Down(Reason),
    TimedOut,
}

/// Searches the output that has arrived by now. The reader keeps its place if the future is dropped.
async fn search(
    peer: &Incarnation,
    reader: &Mutex<LineReader>,
    pattern: &mut Option<LinePattern>,
) -> Option<Result<Line, Miss>> {
    // In this order, so that nothing is missed: a peer that is down prints nothing more.
    let (state, end) = (peer.life.state(), peer.console.end());
    let is_complete = matches!(state, PeerState::Down(_));
    loop {
        let next = reader.lock().next(peer.console.spool(), end, is_complete);
        match next {
            Next::Line(line) if pattern.as_mut().is_none_or(|pattern| pattern.accepts(&line)) => return Some(Ok(line)),
            Next::Line(_) => {}
            // A long search must not hold up the other tasks of the test.
            Next::More => yield_now().await,
            Next::Lost(loss) => return Some(Err(Miss::Lost(loss))),
            Next::End => return if let PeerState::Down(reason) = state { Some(Err(Miss::Down(reason))) } else { None },
        }
    }
}

/// Lets the executor run other tasks. tokio's function would hang in another executor that blocks a thread of tokio.
async fn yield_now() {
    let mut has_yielded = false;
    let once = std::future::poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    });
    once.await;
}

async fn wait(
    peer: Arc<Incarnation>,
    reader: Arc<Mutex<LineReader>>,
    mut pattern: Option<LinePattern>,
    timeout: Duration,
) -> Result<Line, Error> {
    let look = async {
        loop {
            // Taken before the output is read, so that nothing is missed.
            let printed = peer.console.printed.notified();
            match search(&peer, &reader, &mut pattern).await {
                Some(found) => return found,
                None => printed.await,
            }
        }
    };
    let found = match io_thread::within(Deadline::of_user(timeout), look).await {
        Some(found) => found,
        // The limit is for the peer. What it has printed in time is searched, however long that takes.
        None => search(&peer, &reader, &mut pattern).await.unwrap_or(Err(Miss::TimedOut)),
    };
    let operation = |pattern: &Option<LinePattern>| {
        format!("waiting for {}", pattern.as_ref().map_or("the next line", |pattern| &pattern.name))
    };
    let (kind, what) = match found {
        Ok(line) => return Ok(line),
        Err(Miss::Lost(loss)) => return Err(peer.error(ErrorKind::Io, operation(&pattern), loss.to_string())),
        Err(Miss::Down(reason)) => {
            peer.observe(Observation::Error);
            let what = format!("the node went down first: {reason}");
            (ErrorKind::NoProcess(Some(reason)), what)
        }
        Err(Miss::TimedOut) => (ErrorKind::Timeout, format!("the node did not print it within {}", display(timeout))),
    };
    let unfinished = reader.lock().unfinished();
    let is_unfinished = unfinished.iter().any(|line| pattern.as_mut().is_none_or(|pattern| pattern.accepts(line)));
    let error = peer.error(kind, operation(&pattern), what);
    Err(if is_unfinished {
        error.hint("the line is there but has no line break yet: poll `output()` with `eventually`")
    } else {
        error
    })
}

impl Future for LineWait {
    type Output = Result<Line, Error>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { peer, reader, pattern, timeout, running } = &mut *self;
        let start = || Box::pin(wait(Arc::clone(peer), Arc::clone(reader), pattern.take(), *timeout)) as _;
        running.get_or_insert_with(start).as_mut().poll(cx)
    }
}

impl fmt::Debug for LineWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LineWait").field("pattern", &self.pattern).finish_non_exhaustive()
    }
}
