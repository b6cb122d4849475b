//! Functions and types that the tests and benchmarks share.
#![allow(
    missing_docs,
    missing_debug_implementations,
    clippy::new_without_default,
    reason = "no public interface"
)]
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

pub mod bench;
pub mod browser;
pub mod budget;
pub mod campaigns;
mod driven;
pub mod dumps;
mod inherited;
pub mod installed;
mod late;
mod lifeline;
pub mod network;
pub mod outcomes;
mod peers;
mod process;
pub mod runs;
pub mod sshd;
pub mod suite;
pub mod wording;

pub use driven::*;
pub use inherited::*;
pub use late::*;
pub use lifeline::*;
pub use peers::*;
pub use process::*;
