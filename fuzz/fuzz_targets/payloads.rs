//! Fuzzes the payloads of calls, and compares each result with postcard's.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_runtime::fuzz::payloads(input);
});
