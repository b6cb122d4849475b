//! Makes one error of the failures of several calls.
//!
//! An error tells its *watchers* when it is read, because that shows that the test has received it.
//! So this module reads errors only with the `unwatched_` methods.

use std::sync::Arc;

use peer_node::diag::error::{DetailedKind, Error, ErrorWatcher};

use super::call::Call;
use super::lost_errors;
use super::untyped_call::CallCompletion;
use crate::verdicts::lost_error::{ErrorReceipt, LostError, LostErrorKind, one_line};

pub(super) struct EndedCall<R> {
    pub(super) call: Call<R>,
    pub(super) completion: CallCompletion<R>,
}

impl<R> EndedCall<R> {
    fn error_kind(&self) -> Option<&DetailedKind> {
        self.completion
            .result
            .as_ref()
            .err()
            .map(Error::unwatched_kind)
    }

    /// Whether the call has failed in another way than by a time-out.
    fn has_non_timeout_error(&self) -> bool {
        !matches!(self.error_kind(), None | Some(DetailedKind::Timeout))
    }

    fn panic_location(&self) -> Option<&str> {
        match self.error_kind()? {
            DetailedKind::Panic(panic) => Some(panic.location()),
            _ => None,
        }
    }

    /// Whether both calls have panicked, and at the same source location.
    fn has_same_panic(&self, other: &Self) -> bool {
        self.panic_location().is_some() && self.panic_location() == other.panic_location()
    }

    fn failure_text(&self) -> Option<String> {
        match &self.completion.result {
            Ok(_) => self.completion.returned_err.clone(),
            Err(error) => Some(error.unwatched_text()),
        }
    }
}

/// Returns the call that failed first, with the other failures added to its error. At least one
/// call must have failed.
pub(super) fn first_failure<R>(mut calls: Vec<EndedCall<R>>) -> EndedCall<R> {
    // An `Err` that a remote function returns as its value may be only data. But if all real errors
    // are time-outs, it can explain why those nodes hang, so it then counts as a failure.
    if !calls.iter().any(EndedCall::has_non_timeout_error) {
        for EndedCall { call, completion } in &mut calls {
            if let Some(text) = &completion.returned_err {
                completion.result = Err(call.returned_error(text));
            }
        }
    }

    let first_index = calls
        .iter()
        .enumerate()
        .filter(|(_, ended)| ended.completion.result.is_err())
        .min_by_key(|(_, ended)| ended.completion.at)
        .map_or(0, |(index, _)| index);
    let panics_at_first_location = record_panics(&calls, &calls[first_index]);
    let mut first = calls.remove(first_index);

    // This always matches, because at least one call has failed.
    if let Err(mut error) = first.completion.result {
        for other in &calls {
            match &other.completion.result {
                Ok(_) => error.set_unsent(false),
                Err(other_error) => error.merge(other_error),
            }
            if let Some(text) = other.failure_text() {
                let node = other.call.peer().identity.node();
                error = error.note(&format!("also on node `{node}`: {}", one_line(&text)));
            }
        }
        error.add_watcher(Arc::new(panics_at_first_location));
        first.completion.result = Err(error);
    }
    first
}

/// Makes incidents of the panics, because a test that expects the error of one node would otherwise
/// miss the panic of another. Returns those of the new incidents that have the same source location
/// as the panic of `first`.
///
/// Records nothing if every error, apart from time-outs, is a panic at that location.
fn record_panics<R>(calls: &[EndedCall<R>], first: &EndedCall<R>) -> PanicsAtFirstLocation {
    let all_errors_repeat_first_panic = calls
        .iter()
        .filter(|ended| ended.has_non_timeout_error())
        .all(|ended| ended.has_same_panic(first));
    if all_errors_repeat_first_panic {
        return PanicsAtFirstLocation(Vec::new());
    }

    let mut at_first_location = Vec::new();
    for ended in calls
        .iter()
        .filter(|ended| ended.panic_location().is_some())
    {
        let Some(mut failure) = ended.call.error_if_lost(&ended.completion) else {
            continue;
        };
        failure.kind = LostErrorKind::ListedPanic;

        let recorded = lost_errors::record(ended.call.peer(), failure);
        if let Some(panic) = recorded
            && ended.has_same_panic(first)
        {
            at_first_location.push(panic);
        }
    }
    PanicsAtFirstLocation(at_first_location)
}

/// The panics at the source location of the first failure. All of them count as received once the
/// test asks the combined error for its panic.
struct PanicsAtFirstLocation(Vec<Arc<LostError>>);

impl ErrorWatcher for PanicsAtFirstLocation {
    fn on_panic_read(&self) {
        for panic in &self.0 {
            *panic.receipt.lock() = ErrorReceipt::Received;
        }
    }
}
