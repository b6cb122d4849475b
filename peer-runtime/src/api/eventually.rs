//! Repeats a check until it succeeds or a deadline passes, for conditions that no event reports.

use std::fmt;
use std::future::Future;
use std::panic::Location;
use std::time::Duration;

use crate::diag::error::{Error, ErrorKind};
use crate::util::io_thread;
use crate::util::timeouts::{Deadline, display};

/// `eventually`: from the first attempt to the second, and the longest interval between two attempts.
const FIRST_INTERVAL: Duration = Duration::from_millis(1);
const LONGEST_INTERVAL: Duration = Duration::from_millis(100);

/// The result of one attempt of [`eventually`]: `bool`, `Option<T>`, or `Result<T, E>` whose error implements
/// `Display`.
///
/// ```
/// use peer::Look;
/// assert_eq!(Some(3).found(), Ok(3));
/// assert_eq!(Err::<(), _>("2 of 3").found(), Err("2 of 3".to_owned()));
/// ```
#[diagnostic::on_unimplemented(
    message = "`eventually` cannot poll a closure that returns `{Self}`",
    note = "return a `bool`, an `Option`, or a `Result` whose error implements `Display`"
)]
pub trait Look {
    /// The value that [`eventually`] returns.
    type Found;

    /// Returns the value, or the text of the failed attempt.
    fn found(self) -> Result<Self::Found, String>;
}

impl Look for bool {
    type Found = ();

    fn found(self) -> Result<(), String> {
        if self { Ok(()) } else { Err("it returned `false`".to_owned()) }
    }
}

impl<T> Look for Option<T> {
    type Found = T;

    fn found(self) -> Result<T, String> {
        self.ok_or_else(|| "it returned `None`".to_owned())
    }
}

impl<T, E: fmt::Display> Look for Result<T, E> {
    type Found = T;

    fn found(self) -> Result<T, String> {
        self.map_err(|error| error.to_string())
    }
}

/// Calls `look` until it returns `true`, `Some` or `Ok`, at most for `limit`, which can be
/// [`UNLIMITED`](crate::UNLIMITED). The second attempt follows 1 ms after the first. The pause then doubles, up to
/// 100 ms.
///
/// Use it for a condition that no event reports, such as a log that catches up. Calls, mailboxes and barriers need no
/// polling. OTP has no such function.
///
/// # Errors
/// `is_timeout` after `limit`, with the result of the last attempt. An attempt that is still running then is abandoned.
///
/// ```
/// use peer::prelude::*;
/// # use std::sync::atomic::{AtomicU64, Ordering};
/// # use std::time::Duration;
/// static APPLIED: AtomicU64 = AtomicU64::new(0);
///
/// #[remote]
/// fn applied() -> u64 {
///     APPLIED.fetch_add(1, Ordering::Relaxed) // of a member that catches up
/// }
/// # #[tokio::main] async fn main() -> peer::Result {
/// let member = peer::start(()).await?;
/// let index = peer::eventually(Duration::from_secs(5), || async {
///     match member.call(applied, ()).await {
///         Ok(index @ 3..) => Ok(index),
///         Ok(index) => Err(format!("it has applied {index} entries")),
///         Err(error) => Err(error.to_string()),
///     }
/// })
/// .await?;
/// assert_eq!(index, 3);
/// # member.stop().await?; Ok(()) }
/// ```
#[track_caller]
pub fn eventually<L, F>(limit: Duration, look: impl FnMut() -> F) -> impl Future<Output = Result<L::Found, Error>>
where
    L: Look,
    F: Future<Output = L>,
{
    poll(limit, look, Location::caller())
}

async fn poll<L, F>(limit: Duration, mut look: impl FnMut() -> F, at: &Location<'_>) -> Result<L::Found, Error>
where
    L: Look,
    F: Future<Output = L>,
{
    let deadline = Deadline::of_user(limit);
    let (mut pause, mut looks) = (FIRST_INTERVAL, 0_u32);
    loop {
        looks += 1;
        let Some(seen) = io_thread::within(deadline, look()).await else {
            return Err(expired(limit, looks, "it did not finish", at));
        };
        let last = match seen.found() {
            Ok(found) => return Ok(found),
            Err(text) => text,
        };
        if deadline.left() <= pause {
            return Err(expired(limit, looks, &last, at));
        }
        io_thread::within(Deadline::after(pause), std::future::pending::<()>()).await;
        pause = (pause * 2).min(LONGEST_INTERVAL);
    }
}

fn expired(limit: Duration, looks: u32, last: &str, at: &Location<'_>) -> Error {
    let which = if looks == 1 { "the only attempt".to_owned() } else { format!("the last of {looks} attempts") };
    let what = format!("no success within {}; {which}: {last}", display(limit));
    Error::new(ErrorKind::Timeout, format!("`eventually` at {at}"), what).after(Some(limit))
}
