//! Tests that fail against real servers, and how their reports begin. The expected causes are model-labelled.

mod bugs;
mod builds;
mod clients;
mod cluster;
mod copies;
mod innocent;
mod ranking;
mod renamed;
mod report;
