//! Dates lines by their own timestamps.
//!
//! The output of a shared server is read by another process than that of the test's own peers. On a
//! busy machine, an error of the set-up could therefore seem to come after it, and a cause after
//! its consequence.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use crate::facts::line::Line;

/// The longest delay between a timestamp and the reading of its line. A longer one suggests another
/// clock.
const LONGEST: Duration = Duration::from_secs(1);
const MINUTE: u128 = 60_000;

/// Moves each line back to the time at which it was written, and keeps the order of each node's
/// lines. Their times count from `since`.
pub fn backdate(lines: &mut [Line], since: SystemTime) {
    let mut next = HashMap::new();
    for line in lines.iter_mut().rev() {
        let written = line
            .at
            .saturating_sub(delay(&line.text, since + line.at).unwrap_or_default());
        line.at = *next
            .entry(line.node.clone())
            .and_modify(|at| *at = written.min(*at))
            .or_insert(written);
    }
}

/// How long a line that begins with `DATE hh:mm:ss.fff` has at least waited. Only the seconds
/// count, so the time zone does not matter.
pub fn delay(line: &str, read_at: SystemTime) -> Option<Duration> {
    let (seconds, fraction) = line
        .get("2026-12-31 23:59".len()..)?
        .strip_prefix(':')?
        .get(..6)?
        .split_once(['.', ','])?;
    let written = seconds.parse::<u128>().ok()? * 1000 + fraction.parse::<u128>().ok()? + 1;
    let delay = read_at
        .duration_since(SystemTime::UNIX_EPOCH)
        .ok()?
        .as_millis()
        .checked_sub(written)?
        % MINUTE;
    Some(Duration::from_millis(delay.try_into().ok()?)).filter(|delay| *delay <= LONGEST)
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
