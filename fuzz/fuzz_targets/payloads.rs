//! Fuzzes the encoding of users' values.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_runtime::fuzz::payloads(input);
});
