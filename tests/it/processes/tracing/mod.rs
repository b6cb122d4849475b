//! Healthy programs behave alike under `std::process::Command` and as peers, and only real crashes
//! are reported.
//!
//! The program is `tests/fixtures/programs/differential`. With `DIFFERENTIAL_CLOCKS=1`, each peer
//! has a clock of its own, without a fault.

mod crash_handlers;
mod healthy_programs;
