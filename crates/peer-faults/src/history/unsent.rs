//! Finds out whether a history is valid only thanks to requests that seem to have sent nothing.
//!
//! Such a request has failed at once, with a call that never began. Its outcome stays unknown,
//! because its own code may have sent something before. But an unknown write can excuse lost data,
//! so the test must learn if its pass depends on one.

use peer_history::{CheckResult, Checker, Op, Outcome, Verdict};

/// Checks the valid `operations` again, as if those at the indexes `seemingly_unsent` were aborted.
/// Returns the text of a warning if they are then invalid.
pub(super) fn find_excuse<C: Checker>(
    mut operations: Vec<Op<C>>,
    seemingly_unsent: &[usize],
    decide: impl FnOnce(&[Op<C>]) -> CheckResult,
) -> Option<String> {
    let mut has_changes = false;
    for &index in seemingly_unsent {
        let operation = &mut operations[index];
        has_changes |= C::changes(&operation.input, None);
        operation.outcome = Outcome::Fail("its call was not sent".to_owned());
    }
    if !has_changes {
        return None;
    }

    let Verdict::Invalid(why) = decide(&operations).verdict else {
        return None;
    };
    Some(format!(
        "a history is valid only if a request took effect whose call was never sent; if the request \
         does nothing but that call, pass the call itself to the client, or return \
         `RequestError::aborted` for an error that `is_unsent()`; without such requests, {why}"
    ))
}
