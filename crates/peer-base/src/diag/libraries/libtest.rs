//! The functions of libtest, and of the standard library around it, that `peer` relies on.

/// The function that marks the outer end of a short backtrace. Libtest and the standard library each have one.
pub const BEGIN_BACKTRACE: &str = "__rust_begin_short_backtrace";

/// The symbol of libtest's [`BEGIN_BACKTRACE`], in the v0 and in the legacy mangling scheme. Libtest calls every test
/// through this function, which is never inlined.
pub const CALLER: &[&str] = &["4test28___rust_begin_short_backtrace", "4test28__rust_begin_short_backtrace"];

/// An executable with one of these symbols has libtest. The `main` that the compiler generates calls the first one.
pub const RUNNERS: &[&str] = &["16test_main_static", "17run_tests_console"];

/// Returns a text that every executable with libtest contains, even if it is stripped: the name of a private variable.
/// It is built at run time, so that this crate does not put it into other executables.
pub fn private_variable() -> String {
    std::hint::black_box("__rust_test_invoke").to_ascii_uppercase()
}

/// The symbol of the function that prints the error of a test. In the standard library, only `Termination::report`
/// calls it.
pub const PRINTS_RESULT: &[&str] = &["23attempt_print_to_stderr"];

/// The symbol of the function with which libtest begins and ends the capture of a test's output.
pub const SETS_CAPTURE: &[&str] = &["5stdio18set_output_capture"];
