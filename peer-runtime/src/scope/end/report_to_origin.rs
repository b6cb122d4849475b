//! Tells the origin of this node which of the node's own peers have crashed unnoticed, which of
//! their errors were lost, and which warnings they have caused.
//!
//! A node may be killed at any moment, so it sends the list of crashes after each change, and not
//! only at its exit. Most warnings can still be withdrawn while the node runs, so it sends those
//! once, when it halts.

use peer_base::util::mutex::Mutex;
use peer_node::api::codec;
use peer_node::node;

use super::peer_sync;
use crate::output::crashes::PrintedCrashKind;
use crate::scope::current;
use crate::scope::handle::Scope;
use crate::verdicts::incident::{Incident, NestedPeerCrash};
use crate::verdicts::lost_error::LostError;
use crate::verdicts::nested_warning::NestedPeerWarning;
use crate::verdicts::warning::Warning;

/// How many crashes are reported. One is enough for the verdict.
const MAX_REPORTED_CRASHES: usize = 3;

/// How many warnings are reported, oldest first.
const MAX_REPORTED_WARNINGS: usize = 10;

/// Sends the crashes in `scope`, if it is the root scope of a node and they have changed.
pub(crate) fn send_crashes(scope: &Scope) {
    static SENT: Mutex<Vec<NestedPeerCrash>> = Mutex::new(Vec::new());
    if scope.is_test() || !node::is_node() {
        return;
    }

    let mut sent = SENT.lock();
    let crashes: Vec<_> = scope
        .incidents()
        .unsettled()
        .iter()
        .filter(|judged| judged.verdict.fails_as_crash())
        .take(MAX_REPORTED_CRASHES)
        .filter_map(NestedPeerCrash::from_failure)
        .collect();

    if crashes != *sent {
        *sent = crashes;
        node::send_internal_to_origin(NestedPeerCrash::MAILBOX, codec::to_postcard_vec(&*sent));
    }
}

/// Passes on a lost error, if `scope` is the root scope and does not allow that warning. Outside a
/// node there is no origin, and nothing is sent.
pub(crate) fn send_lost_error(scope: &Scope, lost: &LostError) {
    if !scope.is_test() && !scope.incidents().policy().allows(Warning::Lost) {
        let peer = lost.node.as_deref().unwrap_or_default();
        node::report_lost(&format!("in its peer `{peer}`, {}", lost.text));
    }
}

/// Sends the crashes and the warnings. Waits for the crashes that are in progress, so that the end
/// of this node does not hide them.
pub(crate) fn report_before_halt() {
    if let Some(root) = current::existing_root() {
        peer_sync::wait_for_dying_peers(root);
        peer_sync::read_pending_output(root);
        send_crashes(root);
        send_warnings(root);
    }
}

fn send_warnings(root: &Scope) {
    let warnings: Vec<_> = root
        .incidents()
        .unsettled()
        .iter()
        .filter(|judged| !is_known_to_origin(&judged.incident))
        .filter_map(|judged| NestedPeerWarning::new(judged.warning_kind()?, judged.to_string()))
        .take(MAX_REPORTED_WARNINGS)
        .collect();

    if !warnings.is_empty() {
        let payload = codec::to_postcard_vec(&warnings);
        node::send_internal_to_origin(NestedPeerWarning::MAILBOX, payload);
    }
}

/// A lost error has been sent already. The origin finds a Rust panic in this node's output, which
/// repeats that of its peers.
fn is_known_to_origin(incident: &Incident) -> bool {
    match incident {
        Incident::Lost(_) => true,
        Incident::Printed(printed) => printed
            .report()
            .is_some_and(|report| report.kind == PrintedCrashKind::Panic),
        _ => false,
    }
}
