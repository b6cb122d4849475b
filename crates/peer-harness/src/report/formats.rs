//! The formats in which `peer::main!()` reports a run.

#[cfg(feature = "harness")]
pub(crate) mod human;
#[cfg(feature = "harness")]
pub(crate) mod json;
#[cfg(feature = "junit")]
pub(crate) mod junit;
#[cfg(feature = "harness")]
pub(crate) mod libtest_json;
#[cfg(feature = "harness")]
pub(crate) mod nextest;
