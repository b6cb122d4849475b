//! The ways into the harness: `peer::main!()`, stock libtest, and other runners. They connect `run`
//! with `report`.

#[cfg(feature = "harness")]
pub(crate) mod cli;
pub(crate) mod scenario;
#[cfg(feature = "harness")]
mod sigquit;
mod single_test;
pub(crate) mod stock_libtest;
