//! Implementation detail of the `peer` crate: what its feature `faults` adds.
//!
//! Use this crate only through the `peer` crate, because this crate's interface changes without
//! notice. The runtime and the harness do not depend on it. They find it through the link-time
//! tables in which `registration` has its entries.
//!
//! Each module below imports only the modules that are declared before it.

mod seed;

pub mod history;

mod disk;

mod clock;

mod interception;

mod switched;

mod network;

mod healing;

pub mod nemesis;

pub mod exploration;

mod histories;

mod trials;

mod registration;

#[cfg(any(test, fuzzing))]
pub mod fuzz;

pub use network::{Endpoints, Link, Net, NetFault};
