//! Checks the nodes or objects that a test has selected for a method such as `call_all`.

use std::panic::Location;

use super::current;
use crate::verdicts::call_warning::CallWarning;
use crate::verdicts::pending_warning::WarningMessage;

/// Warns if `method` gets an empty `selection`. Any assertion about all its results would hold.
#[track_caller]
pub(super) fn warn_if_empty<T>(method: &'static str, selection: &[T]) {
    if selection.is_empty() {
        let location = Location::caller();
        warn(CallWarning::AsksNobody { method, location });
    }
}

pub(super) fn warn(warning: CallWarning) {
    let scope = current::scope();
    scope
        .incidents()
        .raise_warning(WarningMessage::Call(warning));
}
