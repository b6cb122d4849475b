//! A mistake that the compiler reports only in a test target. `tests/ui.rs` compiles this file.

use peer::prelude::*;
use rstest::rstest;

#[rstest]
#[case(1)]
#[peer_test]
fn below_rstest(#[case] _number: u8) {}
