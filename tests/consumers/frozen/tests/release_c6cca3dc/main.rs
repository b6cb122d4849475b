//! What c6cca3dc added to the public API, and the files in `stored`, which that release wrote. Do not write them again.
//! `libtest.rs` is a target of its own. It also has the tests that need a suite without `strict`.
//!
//! A function whose name begins with `_` only has to compile. The ignored tests are input for other tests, which run this
//! executable again.

mod api;
mod bundles;
#[cfg(feature = "faults")]
mod clocks;
#[cfg(feature = "faults")]
mod histories;
#[cfg(feature = "faults")]
mod nemesis;
mod server;
mod settings;
mod shared;
mod support;

// All kinds except `answer`.
peer::main!(
    timetrap = "5 min",
    strict,
    allow = [
        "exit",
        "stop",
        "crash",
        "panic",
        "child",
        "sanitizer",
        "leak",
        "inspection",
        "history",
        "fault",
        "exploration",
        "files",
        "outdated"
    ]
);
