//! Warns of the values that have not reached a peer, or the test, as they were sent.

use peer_node::api::value::ValueChange;
use peer_node::node::{self, changed_values};
use peer_node::protocol::wire::change_report::ChangeReport;

use crate::state::incarnation::Incarnation;
use crate::verdicts::pending_warning::WarningMessage;

/// Warns the caller of a change in a value that it exchanges with `peer`. `subject` names the
/// value.
pub(crate) fn warn(peer: &Incarnation, subject: &str, change: &ValueChange) {
    if node::is_node() {
        // The test is in the origin of this process.
        changed_values::report(subject, change);
    } else {
        let report = ChangeReport::new(subject, change);
        peer.owner.warn_caller(WarningMessage::ChangedValue(report));
    }
}

/// Records a change that the node has found in a value that it has received.
pub(super) fn record_from_node(peer: &Incarnation, mut report: ChangeReport) {
    report.text = format!("`{}`: {}", peer.identity.name, report.text);
    if node::is_node() {
        changed_values::pass_on(report);
    } else {
        peer.incidents()
            .raise_warning(WarningMessage::ChangedValue(report));
    }
}
