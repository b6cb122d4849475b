//! Fuzzes the reader of saved histories.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_faults::fuzz::histories(input);
});
