//! The list of panics that a node sends to its origin. The list is complete even if the server's
//! own panic hook prints nothing.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peer_base::os::true_time;
use peer_base::text::truncate;

/// A reserved panic number. A backtrace request for this number returns the list of all panics. A
/// node with an older version of this library returns an empty reply.
pub const LIST_ALL_PANICS: u64 = 0;

/// The maximum length of a message in the list, in bytes.
const MAX_MESSAGE_BYTES: usize = 300;

/// A panic in the list.
pub struct PanicListEntry<'a> {
    pub number: u64,
    /// The time since the panic.
    pub age: Duration,
    pub location: &'a str,
    /// The first line of the message.
    pub message: &'a str,
}

impl<'a> PanicListEntry<'a> {
    pub(super) fn format_line(
        number: u64,
        at: SystemTime,
        location: &str,
        message: &str,
    ) -> String {
        let [at, now] = [at, true_time()].map(|time| {
            time.duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_micros()
        });
        let message = truncate::prefix(
            message.lines().next().unwrap_or_default(),
            MAX_MESSAGE_BYTES,
        );
        format!("{number}\t{at}\t{now}\t{location}\t{message}\n")
    }

    /// Parses one line of the panic list. `asked` is the time at which the list was requested.
    pub fn parse(line: &'a str, asked: SystemTime) -> Option<Self> {
        let mut fields = line.splitn(5, '\t');
        let mut number = || fields.next()?.parse::<u64>().ok();
        let (number, at, written) = (
            number()?,
            Duration::from_micros(number()?),
            Duration::from_micros(number()?),
        );
        // `written` is the time at which the node wrote this line. It comes from the node's clock,
        // which may differ from the local clock. So clamp it to the period between the request and
        // now.
        let since = UNIX_EPOCH
            .checked_add(written)?
            .max(asked)
            .elapsed()
            .unwrap_or_default();
        Some(Self {
            number,
            age: written.saturating_sub(at) + since,
            location: fields.next()?,
            message: fields.next()?,
        })
    }
}
