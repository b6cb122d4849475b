//! Fuzzes the reader of saved crash_states.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_faults::fuzz::crash_states(input);
});
