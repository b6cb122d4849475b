//! The list of panics that a node sends to its origin. The list is complete even if the server's
//! own panic hook prints nothing.
//!
//! Each panic is one line with five fields, which tabs separate: its number, its time, the time at
//! which the line was written, its source location, and its message. The times are microseconds
//! since the Unix epoch on the node's clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use peer_base::os::true_time;
use peer_base::text::truncate;

/// A reserved panic number. A backtrace request for this number returns the list of all panics. A
/// node with an older version of this library returns an empty reply.
pub const LIST_ALL_PANICS: u64 = 0;

/// The maximum length of a message in the list, in bytes.
const MAX_MESSAGE_BYTES: usize = 300;

const FIELDS_PER_LINE: usize = 5;

fn micros_since_epoch(time: SystemTime) -> u128 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_micros()
}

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
        panicked_at: SystemTime,
        location: &str,
        message: &str,
    ) -> String {
        let panicked_at = micros_since_epoch(panicked_at);
        let written_at = micros_since_epoch(true_time());
        let first_line = message.lines().next().unwrap_or_default();
        let message = truncate::prefix(first_line, MAX_MESSAGE_BYTES);
        format!("{number}\t{panicked_at}\t{written_at}\t{location}\t{message}\n")
    }

    /// Parses one line of a panic list that this process requested at `requested_at`.
    pub fn parse(line: &'a str, requested_at: SystemTime) -> Option<Self> {
        let mut fields = line.splitn(FIELDS_PER_LINE, '\t');
        let number = fields.next()?.parse().ok()?;
        let panicked_at = Duration::from_micros(fields.next()?.parse().ok()?);
        let written_at = Duration::from_micros(fields.next()?.parse().ok()?);
        let location = fields.next()?;
        let message = fields.next()?;

        // `written_at` comes from the node's clock, which may differ from the local clock. So clamp
        // it to the period between the request and now.
        let local_written_at = UNIX_EPOCH.checked_add(written_at)?.max(requested_at);
        let time_since_written = local_written_at.elapsed().unwrap_or_default();
        let age_when_written = written_at.saturating_sub(panicked_at);

        Some(Self {
            number,
            age: age_when_written + time_since_written,
            location,
            message,
        })
    }
}
