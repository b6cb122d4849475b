//! Edits the image of a vDSO, the library through which programs read the clocks without a system
//! call.
//!
//! The clock symbols get the addresses of trampolines in the padding behind the image. The kernel's
//! functions stay intact, because those of some kernels are too short to hold a jump.

use std::mem::offset_of;

use object::LittleEndian as LE;
use object::elf::{FileHeader64, PT_LOAD, ProgramHeader64, SHT_DYNSYM, Sym64};
use object::read::elf::FileHeader;

/// The functions that are redirected. Each has this name, and the same with `__vdso_` before it.
const FUNCTIONS: [&[u8]; 3] = [b"clock_gettime", b"gettimeofday", b"time"];
/// The room for one trampoline, in bytes.
const TRAMPOLINE_SIZE: usize = 24;

// Encodings of x86-64 instructions, without their operands.
const SYSCALL: [u8; 2] = [0x0f, 0x05];
const LEA_RCX_RELATIVE: [u8; 3] = [0x48, 0x8d, 0x0d];
const MOV_RAX: [u8; 2] = [0x48, 0xb8];
const JMP_RAX: [u8; 2] = [0xff, 0xe0];

/// Returns the offset of an instruction that makes a system call.
pub fn find_system_call(image: &[u8]) -> Option<usize> {
    image.windows(2).position(|bytes| bytes == SYSCALL)
}

/// Returns the image in which `clock_gettime`, `gettimeofday` and `time` jump to `targets`, or
/// `None` if the image is not understood or has no room.
pub fn redirect(image: &[u8], targets: [u64; 3]) -> Option<Vec<u8>> {
    let header = FileHeader64::<LE>::parse(image).ok()?;
    let sections = header.sections(LE, image).ok()?;
    let symbols = sections.symbols(LE, image, SHT_DYNSYM).ok()?;
    let symbols_of = |function: &'static [u8]| {
        symbols.iter().filter(move |symbol| {
            let name = symbols.symbol_name(LE, symbol).unwrap_or_default();
            name.strip_prefix(b"__vdso_").unwrap_or(name) == function
        })
    };
    let original_clock_gettime = symbols_of(FUNCTIONS[0]).next()?.st_value.get(LE);

    // The section headers are the last part of the image before its padding.
    let last_header = sections.iter().last()?;
    let padding_start = offset_in(image, last_header) + size_of_val(last_header);
    let first_trampoline = image.len().checked_sub(FUNCTIONS.len() * TRAMPOLINE_SIZE)?;
    if first_trampoline < padding_start {
        return None;
    }

    // Some loaders accept only symbols within a loaded segment, so that must cover the padding.
    let mut edited = image.to_vec();
    for segment in header.program_headers(LE, image).ok()? {
        if segment.p_type.get(LE) == PT_LOAD {
            let start = offset_in(image, segment);
            let file_size = start + offset_of!(ProgramHeader64<LE>, p_filesz);
            let memory_size = start + offset_of!(ProgramHeader64<LE>, p_memsz);
            write_field(&mut edited, file_size, image.len());
            write_field(&mut edited, memory_size, image.len());
        }
    }

    for (index, function) in FUNCTIONS.into_iter().enumerate() {
        let offset = first_trampoline + index * TRAMPOLINE_SIZE;
        let code = trampoline(offset as u64, original_clock_gettime, targets[index]);
        edited[offset..][..code.len()].copy_from_slice(&code);

        for symbol in symbols_of(function) {
            let start = offset_in(image, symbol);
            let value = start + offset_of!(Sym64<LE>, st_value);
            let size = start + offset_of!(Sym64<LE>, st_size);
            write_field(&mut edited, value, offset);
            write_field(&mut edited, size, TRAMPOLINE_SIZE);
        }
    }
    Some(edited)
}

/// Encodes `lea rcx, [original]; mov rax, target; jmp rax`, for this `offset` in the image.
fn trampoline(offset: u64, original: u64, target: u64) -> Vec<u8> {
    // The operand of `lea` is relative to the end of that instruction.
    let lea_end = offset + (LEA_RCX_RELATIVE.len() + size_of::<u32>()) as u64;
    let distance = original.wrapping_sub(lea_end) as u32;

    let mut code = Vec::new();
    code.extend(LEA_RCX_RELATIVE);
    code.extend(distance.to_le_bytes());
    code.extend(MOV_RAX);
    code.extend(target.to_le_bytes());
    code.extend(JMP_RAX);
    code
}

/// Sets the 64-bit field at `offset`.
fn write_field(image: &mut [u8], offset: usize, value: usize) {
    let bytes = (value as u64).to_le_bytes();
    image[offset..][..bytes.len()].copy_from_slice(&bytes);
}

/// Returns the offset of `part`, which lies in `image`.
fn offset_in<T>(image: &[u8], part: &T) -> usize {
    std::ptr::from_ref(part).addr() - image.as_ptr().addr()
}
