//! A keeper that fails says why, on this machine and on another host.

use peer::prelude::*;
use support::under_main;

use super::subjects::assert_passes;

#[peer_test]
fn the_error_of_a_keeper_is_reported() {
    assert_passes(under_main!("loses_its_keepers"));
}
