//! Adds the histories of a failed attempt to its outcome.

use std::sync::Arc;

use peer_base::text::sanitize;
use peer_base::util::threads;
use peer_harness::outcome::AttemptOutcome;
use peer_history::{Checked, Verdict};
use peer_report::report::InvalidHistory;
use peer_runtime::scope::BundleAttachment;

use crate::history::{Recording, violation};

/// With `may_check`, also checks the histories that the test did not check before it failed.
pub(super) fn add(outcome: &mut AttemptOutcome, histories: &[Arc<dyn Recording>], may_check: bool) {
    for (number, history) in (1..).zip(histories) {
        let name = if number == 1 {
            "history".to_owned()
        } else {
            format!("history-{number}")
        };
        outcome.bundle_contents.attachments.push(BundleAttachment {
            name: format!("{name}.txt"),
            content: sanitize::text(&history.listing()).as_bytes().into(),
        });
        match history.saved() {
            Ok(bytes) => outcome.bundle_contents.attachments.push(BundleAttachment {
                name: format!("{name}.bin"),
                content: bytes.into(),
            }),
            Err(error) => outcome
                .attempt
                .comments
                .push(format!("cannot save `{name}.bin`: {error}")),
        }
        let is_invalid = history
            .checked()
            .is_some_and(|checked| checked.violation.is_some());
        if may_check && history.is_unchecked() && !is_invalid {
            let invalid = |why| InvalidHistory {
                file: format!("{name}.txt"),
                why,
            };
            outcome
                .attempt
                .invalid_histories
                .extend(threads::block_on(violation(Arc::clone(history))).map(invalid));
        }
        let checked = history.checked();
        outcome.attempt.comments.extend(
            checked
                .iter()
                .flat_map(|checked| &checked.coverage_gaps)
                .map(ToString::to_string),
        );
        if let Some(Checked {
            verdict: Verdict::Invalid(why),
            violation: Some(violation),
            ..
        }) = checked
        {
            let is_failure = outcome
                .attempt
                .problem
                .as_ref()
                .is_some_and(|problem| problem.message().contains(&why));
            outcome
                .attempt
                .evidence
                .iter_mut()
                .for_each(|evidence| evidence.symptom.is_invalid_history |= is_failure);
            if is_failure || outcome.attempt.bundle.violation.rows.is_empty() {
                outcome.attempt.bundle.violation = violation;
            }
        }
        outcome
            .attempt
            .bundle
            .workloads
            .push((name, history.periods()));
    }
}
