//! The test harness.
//!
//! The core modules are layered in this order: `declare`, `outcome`, `event`, `plan`, `run`. None of them imports a
//! later one. `report` turns events into text. `cli` and `stock` connect `run` with `report`. `plain_test` supports the
//! tests that libtest runs itself, and `ending` cleans up at process exit.

mod awaits;
#[cfg(feature = "harness")]
mod bundle;
#[cfg(feature = "harness")]
mod cli;
pub(crate) mod declare;
mod ending;
pub(crate) mod event;
mod everywhere;
pub(crate) mod outcome;
mod plain_test;
mod plan;
#[cfg(feature = "harness")]
mod quit;
mod registration;
mod report;
pub(crate) mod rerun;
pub(crate) mod run;
mod runner;
mod running;
mod settings;
mod skip;
mod stock;

#[cfg(feature = "harness")]
pub use cli::main;
pub use declare::*;
pub use peer_report::verdict::ShouldPanic;
pub use skip::{comment, ct_peer_or_skip, skip};
pub use stock::run_test;
