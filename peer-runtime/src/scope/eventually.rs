//! Repeats a check until it succeeds or a deadline passes, for conditions that no event reports.

use std::future::Future;
use std::panic::Location;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use peer_base::util::io_thread;
use peer_base::util::timeouts::{Deadline, format_duration};
use peer_node::diag::error::{Error, ErrorKind};
use peer_report::foreign::client_errors;

use super::current;
use super::test_activity::AttemptSeries;
use crate::options::look::Look;
use crate::options::poll_result::{PollSuccess, run_attempt};
use crate::verdicts::pending_warning::WarningMessage;

/// The pause after the first attempt, and the longest pause between two attempts.
const FIRST_INTERVAL: Duration = Duration::from_millis(1);
const MAX_INTERVAL: Duration = Duration::from_millis(100);

/// An attempt that finishes within this time counts as quick. A slower attempt may have been
/// blocked by a request to a hanging peer.
const QUICK_ATTEMPT_LIMIT: Duration = Duration::from_millis(150);

/// The result recorded for an attempt that the deadline interrupted.
const UNFINISHED_TEXT: &str = "it did not finish";

/// Calls `look` repeatedly until it returns `true`, `Some` or `Ok`, or until `limit` has passed.
/// The limit can be [`UNLIMITED`](crate::UNLIMITED). The second attempt follows 1 ms after the
/// first. The pause then doubles, up to 100 ms.
///
/// A negative answer inside `Ok` or `Some` also means "not yet": `Ok(false)`, `Some(false)`,
/// `Ok(Err(_))` and `Ok(Some(false))`, and also `Ok(Ok(false))` if the inner error is a string, a
/// boxed error, or one of this crate or of `std::io`. So the closure can be a remote call that
/// returns `bool`. `Ok(None)` ends the wait, with a [warning](crate::Warning::Answer). So does any
/// other nested `Result`, `Option` or `bool`, because this function cannot look into it. To receive
/// a `false` or a `None` as the result, return it in a tuple.
///
/// The list that [`call_all`](crate::Nodes::call_all) returns also ends the wait. If a node has
/// answered `false`, `None` or `Err`, that is a warning, too. A closure with an `Option` or another
/// error type may have checked the list, so it warns only if all nodes have answered so. To wait
/// for all nodes, use [`agree`](crate::PeerSlice::agree).
///
/// Use it for a condition that can only be polled, such as whether a replica has caught up. Calls,
/// mailboxes and barriers need no polling. The timeline of a failed test shows the attempts. OTP
/// has no such function.
///
/// # Errors
/// Fails with `is_timeout` once `limit` has passed. The error includes the result of the last
/// attempt that has finished. An attempt that is still running at the deadline is cancelled.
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
/// let member = ct_peer!().await?;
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
pub fn eventually<L, F>(
    limit: Duration,
    look: impl FnMut() -> F,
) -> impl Future<Output = Result<L::Found, Error>>
where
    L: Look,
    F: Future<Output = L>,
{
    poll_until_success("eventually", limit, look, Location::caller())
}

/// `name` is the public function that the test has called.
pub(super) async fn poll_until_success<L, F>(
    name: &str,
    limit: Duration,
    mut look: impl FnMut() -> F,
    at: &'static Location<'static>,
) -> Result<L::Found, Error>
where
    L: Look,
    F: Future<Output = L>,
{
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let (deadline, call) = (
        Deadline::after_unless_debugging(limit),
        CALLS.fetch_add(1, Ordering::Relaxed),
    );
    let (mut pause, mut looks, mut was_quick) = (FIRST_INTERVAL, 0_u32, false);
    let mut unfinished = UNFINISHED_TEXT.to_owned();
    let give_up = |looks, last: &str, was_quick| {
        current::test_scope()
            .filter(|_| was_quick)
            .inspect(|test| test.activity_log().record_polling_timeout());
        Err(timeout_error(name, limit, looks, last, at))
    };
    loop {
        looks += 1;
        let begun = Instant::now();
        let record = move |failure: Option<&str>| {
            let Some(test) = current::test_scope() else {
                return;
            };
            let (ended, failure) = (Instant::now(), failure.map(str::to_owned));
            test.activity_log().record_attempt(AttemptSeries {
                call_id: call,
                location: at,
                first: looks,
                last: looks,
                started_at: begun,
                ended_at: ended,
                failure,
            });
        };
        let Some(seen) = io_thread::within(deadline, run_attempt(look())).await else {
            record(Some(UNFINISHED_TEXT));
            return give_up(
                looks,
                &unfinished,
                was_quick && begun.elapsed() < QUICK_ATTEMPT_LIMIT,
            );
        };
        let last = match seen {
            Ok(PollSuccess {
                found,
                ambiguity: unclear,
            }) => {
                if let Some(answer) = unclear {
                    let doubt = WarningMessage::UnclearAnswer {
                        wait: format!("`{name}` at {at}"),
                        answer,
                    };
                    current::scope().incidents().raise_warning(doubt);
                }
                record(None);
                return Ok(found);
            }
            Err(text) => text,
        };
        record(Some(&last));
        was_quick = begun.elapsed() < QUICK_ATTEMPT_LIMIT;
        if deadline.remaining() <= pause {
            return give_up(
                looks,
                &last,
                was_quick && !client_errors::mentions_timeout(&last),
            );
        }
        unfinished = format!("{UNFINISHED_TEXT}; the one before it: {last}");
        io_thread::within(Deadline::after(pause), std::future::pending::<()>()).await;
        pause = (pause * 2).min(MAX_INTERVAL);
    }
}

fn timeout_error(name: &str, limit: Duration, looks: u32, last: &str, at: &Location<'_>) -> Error {
    let which = if looks == 1 {
        "the only attempt".to_owned()
    } else {
        format!("the last of {looks} attempts")
    };
    let what = format!(
        "no success within {}; {which}: {last}",
        format_duration(limit)
    );
    Error::new(ErrorKind::Timeout, format!("`{name}` at {at}"), what)
}
