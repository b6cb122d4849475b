//! `#[peer_test]` combined with the attributes and macros of other crates, under stock libtest.

use peer::prelude::*;
use proptest::prelude::*;
use rstest::{fixture, rstest};
use serial_test::serial;
use test_case::test_case;

#[remote]
fn double(value: u32) -> u32 {
    value * 2
}

#[fixture]
fn two() -> u32 {
    2
}

#[rstest]
#[case(1, 2)]
#[case::zero(0, 0)]
#[peer::test]
async fn cases(#[case] value: u32, #[case] doubled: u32, two: u32) {
    assert_eq!(value * two, doubled);
}

#[rstest]
#[case(21, 42)]
#[peer::test(nodes = 1)]
async fn cases_with_nodes(
    #[case] value: u32,
    #[case] doubled: u32,
    #[ignore] nodes: Nodes,
) -> peer::Result {
    assert_eq!(nodes[0].call(double, (value,)).await?, doubled);
    Ok(())
}

#[peer_test(nodes = 1)]
#[rstest]
#[case(4)]
async fn above_its_cases(#[case] value: u32, #[ignore] nodes: Nodes) -> peer::Result {
    assert_eq!(nodes[0].call(double, (value,)).await?, 8);
    Ok(())
}

#[test_case(1, 2)]
#[test_case(0, 0; "zero")]
#[peer_test]
async fn below_test_cases(value: u32, doubled: u32) {
    assert_eq!(double(value), doubled);
}

#[peer_test]
#[test_case(1, 2)]
#[test_case(0, 0)]
async fn above_test_cases(value: u32, doubled: u32) {
    assert_eq!(double(value), doubled);
}

#[peer_test]
async fn properties() {
    proptest!(|(value in 0..9_u32)| { prop_assert_eq!(double(value), value + value) });
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3))]
    #[peer_test]
    fn synchronous_property(value in 0..9_u32) {
        let node = peer::block_on(ct_peer!())?;
        prop_assert_eq!(peer::block_on(node.call(double, (value,)))?, value + value);
    }
}

#[serial]
#[peer_test]
async fn below_serial() -> peer::Result {
    let node = ct_peer!().await?;
    assert_eq!(node.call(double, (1,)).await?, 2);
    Ok(())
}

#[peer_test]
#[serial]
async fn above_serial() {
    assert_eq!(double(1), 2);
}

/// A crate that re-exports `peer` for its users.
mod library {
    pub(crate) mod nodes {
        pub(crate) use peer::*;
    }
}

mod by_a_path {
    use super::library::nodes::{self, Nodes, peer_test, remote};

    #[remote(crate = "super::library::nodes")]
    fn triple(value: u32) -> u32 {
        value * 3
    }

    #[peer_test(crate = "crate::library::nodes", nodes = 1)]
    async fn runs(nodes: Nodes) -> nodes::Result {
        let name = nodes::ct_peer_name!();
        assert!(name.contains("runs"));
        assert_eq!(nodes[0].call(triple, (2,)).await?, 6);
        Ok(())
    }
}
