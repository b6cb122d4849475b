//! Tests that fail against real servers, and how their reports begin. The expected causes are model-labelled.

mod bugs;
mod builds;
mod clients;
mod cluster;
mod copies;
mod evidence;
mod innocent;
mod ledger;
mod ranking;
mod renamed;
mod report;
