//! Tells the test that a value has not arrived as it was sent.

use std::sync::atomic::{AtomicUsize, Ordering};

use peer_base::os;

use super::{extension, runtime, send_internal_to_origin};
use crate::api::codec;
use crate::api::value::ValueChange;
use crate::protocol::wire::change_report::ChangeReport;

/// How many warnings, and how many notes, a node sends to an origin of another build. An older one
/// never empties their mailbox, and would warn when that overflows.
const MAX_REPORTS_TO_OTHER_BUILD: usize = 1024;

static REPORTS_TO_OTHER_BUILD: ReportCounts = ReportCounts::new();

/// Notes are counted apart, so that they cannot displace a warning.
struct ReportCounts {
    warnings: AtomicUsize,
    notes: AtomicUsize,
}

impl ReportCounts {
    const fn new() -> Self {
        Self {
            warnings: AtomicUsize::new(0),
            notes: AtomicUsize::new(0),
        }
    }

    /// Counts a report, and returns whether it may be sent.
    fn admit(&self, is_mistake: bool) -> bool {
        let count = if is_mistake {
            &self.warnings
        } else {
            &self.notes
        };
        count.fetch_add(1, Ordering::Relaxed) < MAX_REPORTS_TO_OTHER_BUILD
    }
}

/// Reports the change of the value that `subject` names. A node passes it to its origin.
pub fn report(subject: &str, change: &ValueChange) {
    pass_on(ChangeReport::new(subject, change));
}

/// Sends `report` to the origin, or to the test if this process is no node.
pub fn pass_on(report: ChangeReport) {
    match runtime::get() {
        Some(node) if node.has_erlang_origin() => node.print_note(&report.text),
        Some(node) => {
            let is_same_build = node.spec.build == os::build_id();
            if is_same_build || REPORTS_TO_OTHER_BUILD.admit(report.is_mistake) {
                send_internal_to_origin(ChangeReport::MAILBOX, codec::to_postcard_vec(&report));
            }
        }
        None => extension::get().report_changed_value(report),
    }
}

pub(super) fn report_in_arguments(function: &str, change: &ValueChange) {
    report(&format!("an argument of `{function}`"), change);
}

pub(super) fn report_in_message(mailbox: &str, change: &ValueChange) {
    report(&format!("a message for mailbox `{mailbox}`"), change);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notes_are_limited_and_leave_room_for_a_warning() {
        let counts = ReportCounts::new();
        let admitted = (0..5000).filter(|_| counts.admit(false)).count();
        assert_eq!(admitted, MAX_REPORTS_TO_OTHER_BUILD);
        assert!(counts.admit(true));
    }
}
