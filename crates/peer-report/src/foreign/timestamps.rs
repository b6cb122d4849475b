//! Corrects the times of lines with the timestamps in their text.
//!
//! The time of a line is when it was read. The output of a shared server and that of the test's own
//! peers are read by different processes, so on a busy machine their lines are delayed by different
//! amounts. An error during the set-up could then seem to follow the set-up, and a cause could seem
//! to follow its consequence.
//!
//! ```text
//! the line begins with       2026-12-31 23:59:59.899
//! it is read at              2027-01-01 00:00:00.200
//! so it has waited at least  300 ms, and its time is moved back by that much
//! ```

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use crate::facts::line::Line;

/// The longest delay between a timestamp and the reading of its line. A longer one suggests another
/// clock.
const MAX_DELAY: Duration = Duration::from_secs(1);

const MILLIS_PER_SECOND: u128 = 1000;
const MILLIS_PER_MINUTE: u128 = 60 * MILLIS_PER_SECOND;

/// Moves each line back to the time at which it was written, and keeps the order of each node's
/// lines. Their times count from `since`.
pub fn backdate(lines: &mut [Line], since: SystemTime) {
    // Go backwards, so that no line stays later than the next line of its node. This also moves
    // lines without a timestamp.
    let mut next_time_by_node: HashMap<&str, Duration> = HashMap::new();
    for line in lines.iter_mut().rev() {
        let waited = min_read_delay(&line.text, since + line.at).unwrap_or_default();
        line.at = line.at.saturating_sub(waited);
        if let Some(&next_time) = next_time_by_node.get(&*line.node) {
            line.at = line.at.min(next_time);
        }
        next_time_by_node.insert(&line.node, line.at);
    }
}

/// Returns how long a line that begins with `DATE hh:mm:ss.fff` has at least waited to be read.
/// Only the position within the minute is compared, so the time zone does not matter.
pub fn min_read_delay(line: &str, read_at: SystemTime) -> Option<Duration> {
    // The timestamp is rounded down, so the line may have been written up to a millisecond later.
    let written_millis = parse_millis_in_minute(line)? + 1;
    let read_millis = read_at
        .duration_since(SystemTime::UNIX_EPOCH)
        .ok()?
        .as_millis();

    let delay_millis = read_millis.checked_sub(written_millis)? % MILLIS_PER_MINUTE;
    let delay = Duration::from_millis(delay_millis.try_into().ok()?);
    (delay <= MAX_DELAY).then_some(delay)
}

/// Parses the `ss.fff` of a line that begins with `DATE hh:mm:ss.fff`, and returns it as
/// milliseconds.
fn parse_millis_in_minute(line: &str) -> Option<u128> {
    let after_minutes = line.get("2026-12-31 23:59".len()..)?.strip_prefix(':')?;
    let (seconds, millis) = after_minutes
        .get(.."59.999".len())?
        .split_once(['.', ','])?;

    let seconds: u128 = seconds.parse().ok()?;
    let millis: u128 = millis.parse().ok()?;
    Some(seconds * MILLIS_PER_SECOND + millis)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::line::LineKind;

    #[test]
    fn a_line_moves_back_to_its_timestamp_and_stays_in_order() {
        let texts = [
            "no time",
            "2026-12-31 23:59:59.899 CET ERROR",
            "2026-12-31T23:59:30.000Z of another clock",
        ];
        let at = Duration::from_millis(60_200);
        let mut lines = texts.map(|text| Line {
            at,
            node: "db".to_owned(),
            text: text.to_owned(),
            is_shown: false,
            kind: LineKind::Output,
        });
        backdate(
            &mut lines,
            SystemTime::UNIX_EPOCH + Duration::from_secs(600),
        );
        assert_eq!(
            lines.map(|line| line.at.as_millis()),
            [59_900, 59_900, 60_200]
        );
    }
}
