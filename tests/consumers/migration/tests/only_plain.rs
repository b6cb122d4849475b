//! An executable without any `#[peer_test]`.

#[path = "support/failures.rs"]
mod failures;
mod support;
