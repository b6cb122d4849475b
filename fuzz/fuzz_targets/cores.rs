//! Fuzzes the headers and the notes of core files.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_runtime::fuzz::cores(input);
});
