//! The functions of libtest, and of the standard library around it, that `peer` relies on.

/// The function that marks the outer end of a short backtrace. Libtest and the standard library
/// each have one.
pub const BEGIN_BACKTRACE: &str = "__rust_begin_short_backtrace";

/// The symbol of libtest's [`BEGIN_BACKTRACE`], in the v0 and in the legacy mangling scheme.
/// Libtest calls every test through this function, which is never inlined.
pub const TEST_CALLER_SYMBOLS: &[&str] = &[
    "4test28___rust_begin_short_backtrace",
    "4test28__rust_begin_short_backtrace",
];

/// Returns the names of two variables that only libtest reads. An executable with libtest contains
/// them, even if it is stripped. They are built at run time, so that this crate does not put them
/// into other executables.
pub fn marker_variables() -> [String; 2] {
    // `black_box` keeps the optimizer from storing the upper-case names as constants.
    std::hint::black_box(["rust_test_time_integration", "__rust_test_invoke"])
        .map(str::to_ascii_uppercase)
}

/// The symbol of the function that prints the error of a test. In the standard library, only
/// `Termination::report` calls it.
pub const PRINT_RESULT_SYMBOLS: &[&str] = &["23attempt_print_to_stderr"];
