//! Fuzzes the editor of a process's vDSO.

use peer_clock::vdso::redirect;

/// Checks that an edited image keeps its length.
pub fn vdso(input: &[u8]) -> bool {
    let Some(edited) = redirect(input, [1, 2, 3]) else {
        return false;
    };
    assert_eq!(edited.len(), input.len());
    true
}

/// Returns a small image with one segment and the symbol `clock_gettime`, which has just enough
/// padding.
#[cfg(test)]
pub(super) fn seed() -> Vec<u8> {
    const SHT_DYNSYM: u64 = 11;
    const SHT_STRTAB: u64 = 3;
    // The offsets of the parts of the image.
    const SEGMENTS: u64 = 64;
    const SYMBOLS: u64 = 120;
    const STRINGS: u64 = 168;
    const SECTIONS: u64 = 184;

    let words =
        |words: &[u64]| -> Vec<u8> { words.iter().flat_map(|word| word.to_le_bytes()).collect() };
    let section =
        |kind: u64, offset, size, link| words(&[kind << 32, 0, 0, offset, size, link, 0, 0]);

    let magic = b"\x7fELF\x02\x01\x01\0";
    let header = words(&[
        0,
        // A shared object for x86-64, in version 1 of the format.
        0x1_003e_0003,
        0,
        SEGMENTS,
        SECTIONS,
        // The sizes of this header and of a segment's header.
        0x38_0040 << 32,
        // One segment, three section headers of 64 bytes, and their names in section 2.
        0x2_0003_0040_0001,
    ]);
    // The loadable segment has everything before the section headers.
    let segment = words(&[1, 0, 0, 0, SECTIONS, SECTIONS, 0]);
    // After the null symbol comes one with the first name, at address 8, with a size of 8.
    let symbols = words(&[0, 0, 0, 1, 8, 8]);
    let strings = b"\0clock_gettime\0\0";
    let sections = [
        section(0, 0, 0, 0),
        section(SHT_DYNSYM, SYMBOLS, STRINGS - SYMBOLS, 2),
        section(SHT_STRTAB, STRINGS, SECTIONS - STRINGS, 0),
    ]
    .concat();
    let padding = [0; 72];

    [
        &magic[..],
        &header,
        &segment,
        &symbols,
        strings,
        &sections,
        &padding,
    ]
    .concat()
}

#[test]
fn an_image_without_room_is_refused() {
    let image = seed();
    assert!(vdso(&image) && !vdso(&image[..image.len() - 1]));
}
