//! Edits the image of a vDSO, the library through which programs read the clocks without a system
//! call.
//!
//! The clock symbols get the addresses of trampolines in the padding behind the image. The kernel's
//! functions stay intact, because those of some kernels are too short to hold a jump.

use std::mem::offset_of;

use object::LittleEndian as LE;
use object::elf::{FileHeader64, PT_LOAD, ProgramHeader64, SHT_DYNSYM, Sym64};
use object::read::elf::FileHeader;

const FUNCTIONS: [&[u8]; 3] = [b"clock_gettime", b"gettimeofday", b"time"];
/// The room for one trampoline, in bytes.
const TRAMPOLINE: usize = 24;
const SYSCALL: [u8; 2] = [0x0f, 0x05];

/// Returns the offset of an instruction that makes a system call.
pub fn system_call(image: &[u8]) -> Option<usize> {
    image.windows(2).position(|bytes| bytes == SYSCALL)
}

/// Returns the image in which `clock_gettime`, `gettimeofday` and `time` jump to `targets`, or
/// `None` if the image is not understood or has no room.
pub fn redirect(image: &[u8], targets: [u64; 3]) -> Option<Vec<u8>> {
    let header = FileHeader64::<LE>::parse(image).ok()?;
    let sections = header.sections(LE, image).ok()?;
    let symbols = sections.symbols(LE, image, SHT_DYNSYM).ok()?;
    let named = |function: &'static [u8]| {
        let is_it = move |name: &[u8]| name.strip_prefix(b"__vdso_").unwrap_or(name) == function;
        symbols
            .iter()
            .filter(move |symbol| symbols.symbol_name(LE, symbol).is_ok_and(is_it))
    };
    let original = named(FUNCTIONS[0]).next()?.st_value.get(LE);
    // The section headers are the last part of the image.
    let last = sections.iter().last()?;
    let padding = image.len().checked_sub(FUNCTIONS.len() * TRAMPOLINE)?;
    if padding < offset_in(image, last) + size_of_val(last) {
        return None;
    }

    let mut edited = image.to_vec();
    let mut put = |at: usize, bytes: &[u8]| edited[at..][..bytes.len()].copy_from_slice(bytes);
    // Some loaders accept only symbols within a loaded segment.
    for segment in header
        .program_headers(LE, image)
        .ok()?
        .iter()
        .filter(|it| it.p_type.get(LE) == PT_LOAD)
    {
        for size in [
            offset_of!(ProgramHeader64<LE>, p_filesz),
            offset_of!(ProgramHeader64<LE>, p_memsz),
        ] {
            put(
                offset_in(image, segment) + size,
                &(image.len() as u64).to_le_bytes(),
            );
        }
    }
    for ((function, target), at) in FUNCTIONS
        .into_iter()
        .zip(targets)
        .zip((padding..).step_by(TRAMPOLINE))
    {
        put(at, &trampoline(at as u64, original, target));
        for symbol in named(function).map(|symbol| offset_in(image, symbol)) {
            put(
                symbol + offset_of!(Sym64<LE>, st_value),
                &(at as u64).to_le_bytes(),
            );
            put(
                symbol + offset_of!(Sym64<LE>, st_size),
                &(TRAMPOLINE as u64).to_le_bytes(),
            );
        }
    }
    Some(edited)
}

/// Encodes `lea rcx, [original]; mov rax, target; jmp rax`, for the offset `at`.
fn trampoline(at: u64, original: u64, target: u64) -> Vec<u8> {
    let distance = original.wrapping_sub(at + 7) as u32;
    [
        &[0x48, 0x8d, 0x0d][..],
        &distance.to_le_bytes(),
        &[0x48, 0xb8],
        &target.to_le_bytes(),
        &[0xff, 0xe0],
    ]
    .concat()
}

fn offset_in<T>(image: &[u8], part: &T) -> usize {
    std::ptr::from_ref(part).addr() - image.as_ptr().addr()
}
