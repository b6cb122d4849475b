//! Wrong combinations with the attributes and macros of other crates.

use peer::prelude::*;

#[peer_test(nodes = 1)]
#[serial_test::serial]
async fn above_serial(_nodes: Nodes) {}

#[serial_test::serial]
#[peer_test(nodes = 1)]
async fn below_serial(_nodes: Nodes) {}

#[serial_test::serial]
#[peer_test(nodes = 1)]
fn synchronous_below_serial(_nodes: Nodes) {}

#[peer_test(flavor = "multi_thread")]
fn synchronous_with_a_runtime() {}

#[peer_test(crate = mylib)]
async fn no_text() {}

#[test_log::test]
#[peer_test]
fn below_test_log() {}

#[peer_test]
#[test_log::test(tokio::test)]
async fn test_log_with_an_argument() {}

fn main() {}
