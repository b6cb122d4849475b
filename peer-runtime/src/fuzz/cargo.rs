//! Fuzzes the readers of `cargo metadata`, of cargo's fingerprints and of its build messages.

use crate::util::cargo::parse_built_executable;
use crate::util::cargo::test_target::{flags_from_fingerprint, flags_from_metadata};

/// Checks that each list of arguments begins with a flag, so that cargo cannot take its first word
/// for the name of a test.
///
/// Returns whether any of the readers has accepted the input.
pub fn cargo(input: &[u8]) -> bool {
    let flag_lists = [
        flags_from_metadata(input, "kv", "kv", Some(&"src/lib.rs".into())),
        flags_from_fingerprint(input),
    ];
    assert!(
        flag_lists
            .iter()
            .flatten()
            .all(|flags| flags.first().is_none_or(|flag| flag.starts_with("--")))
    );

    flag_lists.iter().any(Option::is_some)
        || parse_built_executable(&String::from_utf8_lossy(input)).is_some()
}

#[cfg(test)]
pub(super) fn seeds() -> Vec<Vec<u8>> {
    let metadata =
        br#"{"packages":[{"name":"kv","targets":[{"kind":["bin"],"name":"kv","src_path":"/kv/src/main.rs"}]}]}"#;
    let fingerprint =
        br#"{"rustc":7,"features":"[\"a\"]","declared_features":"[\"a\", \"default\"]","deps":[[1,"b"]]}"#;
    vec![
        metadata.into(),
        fingerprint.into(),
        br#"{"reason":"compiler-artifact","executable":"/kv/a\"b"}"#.into(),
    ]
}
