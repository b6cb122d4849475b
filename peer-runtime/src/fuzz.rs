//! One function for each decoder, which takes any bytes. The fuzzers in `fuzz/` and the bounded tests run them.
//!
//! Each function checks the invariants of its decoder, and panics if one does not hold. It returns whether the decoder
//! accepted something, so that the tests notice a stale corpus. The first bytes of an input set limits, and how the
//! rest is split into reads. Users' builds do not contain this module.

mod console;
#[cfg(feature = "faults")]
mod faults;
mod hello;
mod http;
mod logs;
mod messages;
#[cfg(feature = "faults")]
mod packets;
mod payloads;
#[cfg(test)]
mod seeds;
mod stream;
#[cfg(feature = "erlang")]
mod terms;
#[cfg(test)]
mod tests;

pub use console::console;
#[cfg(feature = "faults")]
pub use faults::{histories, schedules};
pub use hello::hello;
pub use http::http;
pub use logs::logs;
pub use messages::messages;
#[cfg(feature = "faults")]
pub use packets::packets;
pub use payloads::payloads;
pub use stream::frames;
#[cfg(feature = "erlang")]
pub use terms::terms;

// Not in `TARGETS`: the bounded tests are built without the types that it reads.
#[cfg(all(fuzzing, stacks))]
pub use crate::stacks::garbage::tasks;

/// Takes any bytes, and returns whether the decoder accepted something.
pub type Target = fn(&[u8]) -> bool;

/// Every decoder of bytes from another process, by the name of its fuzz target. A new one needs a line here, a binary
/// in `fuzz/`, and seeds in `fuzz/seeds.rs`; the tests report what is missing.
pub const TARGETS: &[(&str, Target)] = &[
    ("console", console),
    ("frames", frames),
    ("hello", hello),
    #[cfg(feature = "faults")]
    ("histories", histories),
    ("http", http),
    ("logs", logs),
    ("messages", messages),
    #[cfg(feature = "faults")]
    ("packets", packets),
    ("payloads", payloads),
    #[cfg(feature = "faults")]
    ("schedules", schedules),
    #[cfg(feature = "erlang")]
    ("terms", terms),
];
