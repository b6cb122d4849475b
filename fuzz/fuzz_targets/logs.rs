//! Fuzzes the readers of log lines and last words.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_runtime::fuzz::logs(input);
});
