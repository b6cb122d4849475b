//! The ways into the harness: `peer::main!()`, stock libtest, and other runners. They connect `run`
//! with `report`.

#[cfg(feature = "harness")]
pub(crate) mod cli;
#[cfg(feature = "harness")]
mod quit;
pub(crate) mod scenario;
mod single;
pub(crate) mod stock;
