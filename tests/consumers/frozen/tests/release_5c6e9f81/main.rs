//! What 5c6e9f81 added to the public API, its calls, and the files in `stored`, which that release wrote. Do not write
//! them again. `libtest.rs` is a target of its own.
//!
//! A function whose name begins with `_` only has to compile. The ignored tests are input for other tests, which run this
//! executable again.

mod api;
mod bundles;
mod calls;
#[cfg(feature = "faults")]
mod clocks;
#[cfg(feature = "faults")]
mod nemesis;
mod server;
mod shared;
mod support;
mod values;

peer::main!(timetrap = "5 min");
