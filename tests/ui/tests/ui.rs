//! Checks the compile errors of the macros: one input for each mistake, named after it. `examples/` has valid inputs.
//!
//! The compiler's own messages change between its versions, so the expected texts are those of the toolchain in CI.
//! `TRYBUILD=overwrite cargo test --test ui` writes them again.

/// Has no cases that pass: with them, trybuild would build one input at a time, not all in one run of cargo.
#[test]
fn ui() {
    trybuild::TestCases::new().compile_fail("tests/ui/*.rs");
}
