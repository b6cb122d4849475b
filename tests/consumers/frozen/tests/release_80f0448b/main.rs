//! What 80f0448b added to the public API, and its calls. `libtest.rs` is a target of its own.
//!
//! A function whose name begins with `_` only has to compile. The ignored tests are input for other tests, which run this
//! executable again.

mod api;
mod closures;
mod objects;
mod secrets;
mod server;
#[path = "../release_c6cca3dc/support.rs"]
mod support;
mod values;

peer::main!(timetrap = "5 min");
