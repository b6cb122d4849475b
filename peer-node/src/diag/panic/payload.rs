//! The payloads of panics.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Calls `drops`, a closure that drops a value after a panic. If the value's destructor panics too,
/// that panic is ignored.
pub(crate) fn ignore_drop_panic(drops: impl FnOnce()) {
    if let Err(payload) = catch_unwind(AssertUnwindSafe(drops)) {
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
    } else if let Some(SkipPayload(why)) = payload.downcast_ref() {
        format!("`peer::skip` was called outside of a test: {why}")
    } else {
        "a panic whose payload is not text".to_owned()
    }
}
