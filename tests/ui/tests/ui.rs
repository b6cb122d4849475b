//! Checks the compile errors of the macros: one input for each mistake, named after it. `examples/`
//! has valid inputs.
//!
//! The compiler's own messages change between its versions, so the expected texts are those of the
//! toolchain in CI. `TRYBUILD=overwrite cargo test --test ui` writes them again.

/// Has no cases that pass: with them, trybuild would build one input at a time, not all in one run
/// of cargo.
#[test]
fn ui() {
    trybuild::TestCases::new().compile_fail("tests/ui/*.rs");
}

/// Trybuild does not compile its inputs as tests, so the compiler would leave this function out.
#[test]
fn a_second_test_attribute_is_named() {
    // With `--workspace`, cargo reuses the dependencies of this test.
    let arguments = [
        "test",
        "--workspace",
        "--locked",
        "--no-run",
        "--test",
        "doubled",
    ];
    let output = std::process::Command::new(env!("CARGO"))
        .args(arguments)
        .output()
        .unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    assert!(text.contains("write `#[peer::test]` below it"), "{text}");
}
