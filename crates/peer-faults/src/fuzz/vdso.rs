//! Fuzzes the editor of a process's vDSO.

use peer_clock::vdso::redirect;

/// Checks that an edited image keeps its length.
pub fn vdso(input: &[u8]) -> bool {
    redirect(input, [1, 2, 3])
        .inspect(|edited| assert_eq!(edited.len(), input.len()))
        .is_some()
}

/// Returns a small image with one segment and the symbol `clock_gettime`, which has just enough
/// padding.
#[cfg(test)]
pub(super) fn seed() -> Vec<u8> {
    let words = |words: &[u64]| {
        words
            .iter()
            .flat_map(|word| word.to_le_bytes())
            .collect::<Vec<_>>()
    };
    let section =
        |kind: u64, offset, size, link| words(&[kind << 32, 0, 0, offset, size, link, 0, 0]);
    let header = words(&[
        0,
        0x1_003e_0003,
        0,
        64,
        184,
        0x38_0040 << 32,
        0x2_0003_0040_0001,
    ]);
    let (segment, symbols) = (
        words(&[1, 0, 0, 0, 184, 184, 0]),
        words(&[0, 0, 0, 1, 8, 8]),
    );
    let sections = [
        section(0, 0, 0, 0),
        section(11, 120, 48, 2),
        section(3, 168, 16, 0),
    ]
    .concat();
    [
        &b"\x7fELF\x02\x01\x01\0"[..],
        &header,
        &segment,
        &symbols,
        b"\0clock_gettime\0\0",
        &sections,
        &[0; 72],
    ]
    .concat()
}

#[test]
fn an_image_without_room_is_refused() {
    let image = seed();
    assert!(vdso(&image) && !vdso(&image[..image.len() - 1]));
}
