//! Fuzzes the frames that a node sends into its network.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    peer_faults::fuzz::packets(input);
});
