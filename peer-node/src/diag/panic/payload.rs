//! The payloads of panics.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Runs `action`, such as the drop of a user's value, and ignores a panic in it.
pub(crate) fn ignore_panic(action: impl FnOnce()) {
    if let Err(payload) = catch_unwind(AssertUnwindSafe(action)) {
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
