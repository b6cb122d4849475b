//! The payloads of panics.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Calls `drop_value`, a closure that drops a value after a panic. If the value's destructor panics
/// too, that panic is ignored.
pub(crate) fn ignore_drop_panic(drop_value: impl FnOnce()) {
    if let Err(payload) = catch_unwind(AssertUnwindSafe(drop_value)) {
        // The destructor of this payload could panic as well.
        std::mem::forget(payload);
    }
}

/// The panic payload with which a skipped test unwinds. It holds the reason for the skip.
pub struct SkipPayload(pub String);

/// The text of a panic's payload.
pub fn message(payload: &(dyn Any + Send)) -> String {
    if let Some(text) = payload.downcast_ref::<&str>() {
        (*text).to_owned()
    } else if let Some(text) = payload.downcast_ref::<String>() {
        text.clone()
    } else if let Some(SkipPayload(reason)) = payload.downcast_ref() {
        format!("`peer::skip` was called outside of a test: {reason}")
    } else {
        "a panic whose payload is not text".to_owned()
    }
}
