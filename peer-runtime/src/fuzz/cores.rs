//! Fuzzes the reader of core files, which a peer can write into its directory.

use peer_inspect::CoreContents;

/// Checks that the executable of a core file is never one of its libraries.
///
/// Returns whether the input is a core file.
pub fn cores(input: &[u8]) -> bool {
    let Some(contents) = CoreContents::from_bytes(input) else {
        return false;
    };

    if let Some(executable) = contents.executable_path() {
        assert!(!contents.library_paths().contains(&executable));
    }
    // This panics if the end of a segment overflows.
    contents.expected_length();
    true
}

/// Returns a core file with one thread, and with one segment at which the executable is mapped.
#[cfg(test)]
pub(super) fn seeds() -> Vec<Vec<u8>> {
    const NOTES_POSITION: u64 = 64 + 2 * 56;

    let words = |words: &[u64]| -> Vec<u8> { words.iter().flat_map(|w| w.to_le_bytes()).collect() };
    let note = |kind: u32, content: &[u8]| {
        let sizes = [5, content.len() as u32, kind].map(u32::to_le_bytes);
        [sizes.as_flattened(), b"CORE\0\0\0\0", content].concat()
    };
    let mapped_files = [words(&[1, 0x1000, 0x1000, 0x2000, 0]), b"/bin/kv\0".into()].concat();
    let notes = [
        note(1, &[0; 120]),
        note(3, &[7; 40]),
        note(6, &words(&[3, 0x1040])),
        note(0x4649_4c45, &mapped_files),
    ]
    .concat();

    let core = [
        b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x04\0\x3e\0\x01\0\0\0".into(),
        words(&[0, 64, 0]),
        b"\0\0\0\0\x40\0\x38\0\x02\0\0\0\0\0\0\0".into(),
        // The program headers begin with their type and their flags: `PT_NOTE`, then `PT_LOAD`.
        words(&[4, NOTES_POSITION, 0, 0, notes.len() as u64, 0, 4]),
        words(&[1 | (5 << 32), 0x1000, 0x1000, 0, 0, 0x1000, 0x1000]),
        notes,
    ];
    vec![core.concat()]
}
