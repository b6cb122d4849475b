//! Lists the faults that lasted for a period of time, such as partitions.

use std::fmt::Write;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::shortened::ReportLength;
use crate::facts::timeline::BandSpan;
use crate::phrases::format_seconds;
use crate::report::Attempt;

const MAX_FAULTS_IN_BRIEF_REPORT: usize = 5;
const MAX_FAULTS_IN_FULL_REPORT: usize = 30;

/// Lists the lasting faults of an attempt under a heading.
///
/// If there are too many, the list has the newest ones. But if a checker has rejected a history, it
/// has those that led up to the wrong reply.
pub(super) fn render_lasting_faults(attempt: &Attempt, length: ReportLength) -> String {
    let max_count = match length {
        ReportLength::Brief => MAX_FAULTS_IN_BRIEF_REPORT,
        ReportLength::Full => MAX_FAULTS_IN_FULL_REPORT,
    };
    let total = attempt.bands.len();
    let violation_period = if total > max_count {
        attempt.period_of_violation()
    } else {
        None
    };

    let relevant = match &violation_period {
        Some(period) => faults_leading_up_to(period, &attempt.bands),
        None => attempt.bands.iter().collect(),
    };
    let listed = &relevant[relevant.len().saturating_sub(max_count)..];
    if listed.is_empty() {
        return String::new();
    }

    let count = listed.len();
    let mut text = if count == total {
        "\nfaults:\n".to_owned()
    } else if violation_period.is_some() {
        format!("\n{count} of {total} faults, before the wrong reply:\n")
    } else {
        format!("\nthe last {count} of {total} faults:\n")
    };
    for fault in listed {
        let start = format_seconds(fault.at);
        let end = if fault.is_healed {
            format_seconds(end_time(fault))
        } else {
            "the end".to_owned()
        };
        let _ = writeln!(text, "{start:>9} to {end:<8} {}", fault.text);
    }
    text
}

/// Returns the faults that overlap `period`. A fault may take effect after its end, so the result
/// also has the last fault that ended before the period.
fn faults_leading_up_to<'a>(
    period: &RangeInclusive<Duration>,
    faults: &'a [BandSpan],
) -> Vec<&'a BandSpan> {
    let mut relevant: Vec<&BandSpan> = faults
        .iter()
        .filter(|fault| fault.at <= *period.end())
        .collect();

    let last_end_before_period = relevant
        .iter()
        .map(|fault| end_time(fault))
        .filter(|end| end < period.start())
        .max();
    if let Some(last_end) = last_end_before_period {
        relevant.retain(|fault| end_time(fault) >= last_end);
    }
    relevant
}

fn end_time(fault: &BandSpan) -> Duration {
    fault.at + fault.took
}
