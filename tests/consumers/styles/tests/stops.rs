//! The stop of shared servers under libtest.

#[path = "support/stops.rs"]
mod stops;
mod support;
