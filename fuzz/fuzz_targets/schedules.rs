//! Fuzzes the reader of saved schedules.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_faults::fuzz::schedules(input);
});
