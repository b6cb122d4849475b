//! Crashes and panics that the test did not cause. They head the report of a test that fails.

mod background_panics;
mod failed_stops;
mod requests;

use serde_json::Value;
use support::says;

/// The line about the exit or the panic that came before the failure and heads its report, if there
/// is one.
fn earlier_event(summary: &Value) -> Option<&str> {
    let first_cause = &summary["first_cause"];
    if !first_cause["at"].is_number() {
        return None;
    }
    first_cause["summary"].as_str()
}

/// Asserts that an event with all of `parts` heads the report.
#[track_caller]
fn assert_headed_by(summary: &Value, parts: &[&str]) {
    let Some(event) = earlier_event(summary) else {
        panic!("no event heads the report: {}", summary["cause"]);
    };
    says(event, parts);
}
