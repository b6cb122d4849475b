//! The list of its panics that a node gives to its origin. It is complete whatever the server's own hook prints.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::util::truncate;

/// No panic has this number. The request for its backtrace returns the list, or nothing from an older node.
pub(crate) const LIST: u64 = 0;

/// The longest message in the list, in bytes.
const LONGEST: usize = 300;

/// A panic in the list.
pub(crate) struct Listed<'a> {
    pub(crate) number: u64,
    /// The time since the panic.
    pub(crate) age: Duration,
    pub(crate) location: &'a str,
    /// The first line of the message.
    pub(crate) message: &'a str,
}

impl<'a> Listed<'a> {
    pub(super) fn line(number: u64, at: SystemTime, location: &str, message: &str) -> String {
        let [at, now] =
            [at, SystemTime::now()].map(|time| time.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros());
        let message = truncate::start(message.lines().next().unwrap_or_default(), LONGEST);
        format!("{number}\t{at}\t{now}\t{location}\t{message}\n")
    }

    /// Reads a line of the list that was requested at `asked`.
    pub(crate) fn parse(line: &'a str, asked: SystemTime) -> Option<Self> {
        let mut fields = line.splitn(5, '\t');
        let mut number = || fields.next()?.parse::<u64>().ok();
        let (number, at, written) = (number()?, Duration::from_micros(number()?), Duration::from_micros(number()?));
        // The clock of another host may differ, but the line was written between the request and now.
        let since = UNIX_EPOCH.checked_add(written)?.max(asked).elapsed().unwrap_or_default();
        Some(Self {
            number,
            age: written.saturating_sub(at) + since,
            location: fields.next()?,
            message: fields.next()?,
        })
    }
}
