//! Fuzzes the readers of HTTP responses and of URLs.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_runtime::fuzz::http(input);
});
