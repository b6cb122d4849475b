//! What 64f5adeb added to the public API, and the files in `stored`, which that release wrote. Do not write them again.
//!
//! A function whose name begins with `_` only has to compile. The ignored tests are input for other tests, which run this
//! executable again.

mod api;
mod bundles;
#[cfg(feature = "faults")]
mod disks;
mod failing;
#[cfg(feature = "faults")]
mod histories;
#[cfg(feature = "faults")]
mod nemesis;
#[cfg(feature = "faults")]
mod networks;
#[cfg(feature = "optional")]
mod optional;
mod server;
mod settings;
mod support;
mod traits;

peer::main!(timetrap = "2 min");
