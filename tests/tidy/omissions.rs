//! Checks that no test is left out without a reason that a contributor can see.

use crate::source::{Source, Violations, files, rust_in};

/// Tests in these folders are inputs of other tests or programs, and may be ignored for any reason.
const INPUTS: [&str; 5] = [
    "examples/nemesis/",
    "peer-macros/src/",
    "tests/consumers/",
    "tests/fixtures/",
    "tests/ui/",
];

/// Finds `#[ignore]` on a test that is not slow, or that CI would not run.
pub(crate) fn unexplained_ignores() -> Violations {
    let mut violations = Violations::default();
    for file in files("rs") {
        if INPUTS.iter().any(|folder| file.path.starts_with(folder)) {
            continue;
        }
        for (number, attribute) in attributes(&file) {
            let is_conditional =
                attribute.starts_with("#[cfg_attr(") && attribute.contains(" ignore");
            if !attribute.starts_with("#[ignore") && !is_conditional {
                continue;
            }
            if !attribute.starts_with("#[ignore = \"slow: ") {
                violations.add(
                    &file.path,
                    number,
                    "only a slow test has `#[ignore]`",
                    "write `#[ignore = \"slow: why\"]`, or move a test that another test starts to \
                     tests/fixtures",
                );
            } else if !file.path.starts_with("tests/it/") {
                violations.add(
                    &file.path,
                    number,
                    "CI never runs this slow test",
                    "move it to tests/it",
                );
            }
        }
    }
    violations
}

/// Finds tests of libtest in `tests/it`. The compiler drops them, because that target has another
/// harness.
pub(crate) fn plain_tests_without_libtest() -> Violations {
    let mut violations = Violations::default();
    for file in rust_in("tests/it/") {
        for (number, attribute) in attributes(&file) {
            if attribute.starts_with("#[test]") || attribute.starts_with("#[tokio::test") {
                violations.add(
                    &file.path,
                    number,
                    "`peer::main!()` never runs this test",
                    "write `#[peer_test]`, or move it to tests/fixtures/under_libtest",
                );
            }
        }
    }
    violations
}

/// Returns the lines that begin with an attribute, with their numbers and without indentation.
fn attributes(file: &Source) -> impl Iterator<Item = (usize, &str)> {
    let lines = (1..).zip(file.text.lines().map(str::trim_start));
    lines.filter(|(_, line)| line.starts_with("#["))
}
