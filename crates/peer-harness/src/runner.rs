//! Detects nextest.

/// Whether nextest runs this process.
pub(crate) fn is_nextest() -> bool {
    std::env::var_os("NEXTEST").is_some()
}

/// Whether each test runs in its own process. Older versions of nextest do not set `NEXTEST_EXECUTION_MODE`.
pub(crate) fn is_process_per_test() -> bool {
    match std::env::var_os("NEXTEST_EXECUTION_MODE") {
        Some(mode) => mode == "process-per-test",
        None => is_nextest(),
    }
}
