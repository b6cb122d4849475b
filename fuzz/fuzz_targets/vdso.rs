//! Fuzzes the vDSO of a process that gets a clock.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_faults::fuzz::vdso(input);
});
