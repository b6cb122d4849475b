//! Keeps the evidence of a thread's panic, in case the user's panic hook aborts the process.
//!
//! That hook may wrap the hook of this library, so nothing shows whether it will abort. And an
//! abort runs no exit handler. So the first such panic of a plain test gets a *provisional* bundle
//! at once, and the exit handler removes it again.

use std::collections::BTreeMap;

use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_report::problem::{PanicProblem, Problem};
use peer_runtime::scope::Scope;

use super::evidence;
use crate::report::PlainTestReport;

/// The report of each bundle, by the id of its test's scope. `None` once the process is exiting.
static REPORTS: Mutex<Option<BTreeMap<u64, PlainTestReport>>> = Mutex::new(Some(BTreeMap::new()));

/// Writes the provisional bundle of a test, unless it has one.
pub(super) fn write_once(scope: &Scope, panic: PanicProblem) {
    // Hold the lock meanwhile, so that the hook of a second thread cannot abort any earlier.
    let mut reports = REPORTS.lock();
    let Some(reports) = reports.as_mut() else {
        return;
    };
    if reports.contains_key(&scope.id()) {
        return;
    }

    let scope_id = scope.id();
    let scope = scope.clone();
    let write = move || {
        let outcome = evidence::glance(&scope, Problem::Panicked(panic));
        if !evidence::is_worth_a_report(&scope, &outcome) {
            return None;
        }
        let outcome = evidence::preview(&scope, &outcome);
        Some(PlainTestReport::provisional(scope.name(), outcome))
    };
    // The calling thread is panicking.
    if let Some(report) = threads::run_on_new_thread("peer-report", write).flatten() {
        reports.insert(scope_id, report);
    }
}

/// Removes all provisional bundles, because the process ends with its proper reports.
pub(super) fn remove_all() {
    let reports = REPORTS.lock().take();
    for report in reports.unwrap_or_default().values() {
        report.withdraw();
    }
}
