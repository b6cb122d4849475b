//! Signatures that `#[peer_test]` accepts.

use peer::prelude::*;
use support::sum;

/// Many tests have this signature.
#[peer_test(nodes = 1)]
async fn a_test_may_return_any_error(nodes: Nodes) -> Result<(), Box<dyn std::error::Error>> {
    assert_eq!(nodes[0].call(sum, (vec![1, 2],)).await?, 3);
    Ok(())
}
