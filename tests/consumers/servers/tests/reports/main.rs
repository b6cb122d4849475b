//! Tests that fail against real servers, and how their reports begin. The expected causes are
//! model-labelled.
//!
//! They check that evidence is collected. The unit tests of `peer-report` check its ranking and its
//! wording.

mod bugs;
mod builds;
mod clients;
mod cluster;
mod copies;
mod evidence;
mod innocent;
mod ledger;
mod renamed;
mod report;
mod sections;
mod waits;
