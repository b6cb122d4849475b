//! The server that `cargo test` builds contains no test code, although the tests of its package
//! enable `faults`.

use object::{Object, ObjectSymbol};
use peer::prelude::*;

const SERVER: &str = env!("CARGO_BIN_EXE_shipped");

/// The functions of the C library that the feature `faults` replaces.
const WRAPPERS: [&str; 5] = ["connect", "bind", "sendto", "sendmsg", "sendmmsg"];
/// The origin, the harness, the keeper and the faults, and the libraries of process inspection.
const TEST_CRATES: [&str; 10] = [
    "peer_runtime",
    "peer_harness",
    "peer_faults",
    "peer_report",
    "peer_keeper",
    "peer_clock",
    "peer_disk",
    "peer_switch",
    "peer_inspect",
    "framehop",
];

/// The wrappers that an executable defines, and the test crates of which it has a symbol.
fn test_code(executable: impl AsRef<std::path::Path>) -> Vec<&'static str> {
    let bytes = std::fs::read(executable).expect("the executable");
    let file = object::File::parse(&*bytes).expect("an ELF file");
    let defined: Vec<&str> = file
        .symbols()
        .filter(|it| it.is_definition())
        .filter_map(|it| it.name().ok())
        .collect();
    assert!(
        defined.iter().any(|name| name.contains("peer_node")),
        "the executable has no symbols"
    );

    let wrappers = WRAPPERS
        .into_iter()
        .filter(|wrapper| defined.contains(wrapper));
    let crates = TEST_CRATES
        .into_iter()
        .filter(|test_crate| defined.iter().any(|name| name.contains(test_crate)));
    wrappers.chain(crates).collect()
}

#[test]
fn the_server_has_no_harness_and_does_not_define_connect() {
    assert_eq!(test_code(SERVER), [""; 0]);
}

/// Shows that the search finds what it looks for.
#[peer_test]
fn the_test_executable_has_both() {
    assert_eq!(
        test_code(std::env::current_exe().expect("this executable")),
        [&WRAPPERS[..], &TEST_CRATES].concat()
    );
}
