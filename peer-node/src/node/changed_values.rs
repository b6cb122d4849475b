//! Tells the test that a value has not arrived as it was sent.

use super::{extension, runtime, send_internal_to_origin};
use crate::api::codec;
use crate::api::value::ValueChange;
use crate::protocol::wire::change_report::ChangeReport;

/// Reports the change of the value that `subject` names. A node passes it to its origin.
pub fn report(subject: &str, change: &ValueChange) {
    pass_on(ChangeReport::new(subject, change));
}

/// Sends `report` to the origin, or to the test if this process is no node.
pub fn pass_on(report: ChangeReport) {
    match runtime::get() {
        Some(node) if node.has_erlang_origin() => node.print_note(&report.text),
        Some(_) => send_internal_to_origin(ChangeReport::MAILBOX, codec::to_postcard_vec(&report)),
        None => extension::get().report_changed_value(report),
    }
}

pub(super) fn report_in_arguments(function: &str, change: &ValueChange) {
    report(&format!("an argument of `{function}`"), change);
}

pub(super) fn report_in_message(mailbox: &str, change: &ValueChange) {
    report(&format!("a message for mailbox `{mailbox}`"), change);
}
