//! The report of a test for the `peer` library: one owned value, [`report::Report`], and the pure
//! functions that rank its evidence and turn it into text, JSON and HTML.
//!
//! This crate starts no process and reads no file. Use it only through `peer`: its own interface
//! changes without notice.
//!
//! Each module in this file imports only from the modules that are declared above it.
#![allow(
    missing_docs,
    missing_debug_implementations,
    reason = "only the other crates of `peer` use these items"
)]

pub mod shell;

pub mod foreign;

pub mod facts;

pub mod fair_log;

pub mod cause;

pub mod rank_failure;

pub mod problem;

pub mod verdict;

pub mod phrases;

pub mod shrunk_schedule;

pub mod report;

pub mod render;

pub mod json;

pub mod campaign;

pub mod page;

pub mod bundle_texts;
