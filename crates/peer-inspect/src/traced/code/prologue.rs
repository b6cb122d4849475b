//! Reads the size of a stack frame from the machine code of its function.
//!
//! The unwinding tables of a function with a frame pointer do not say how far that pointer is from
//! the stack pointer. Only the function's prologue does.

/// `push %rbp; mov %rsp, %rbp`
const FRAME_SETUP: [u8; 4] = [0x55, 0x48, 0x89, 0xe5];

/// Returns how far the frame pointer lies above the stack pointer, in bytes. `code` is x86-64 code,
/// from the start of a function to its current instruction. The result is too small if the function
/// moves its stack pointer again later.
pub(crate) fn frame_size(code: &[u8]) -> Option<u64> {
    // An early return may precede the prologue.
    let start = memchr::memmem::find(code, &FRAME_SETUP)? + FRAME_SETUP.len();
    let mut code = &code[start..];

    let mut size = 0;
    loop {
        // Decode one instruction, and find out by how many bytes it grows the frame.
        let (growth, rest) = match code {
            // `push` of a register
            [0x50..=0x57, rest @ ..] | [0x41, 0x50..=0x57, rest @ ..] => (8, rest),
            // `sub $N, %rsp`, where N is a positive number of 8 or 32 bits
            [0x48, 0x83, 0xec, n @ 0..0x80, rest @ ..] => (u32::from(*n), rest),
            [0x48, 0x81, 0xec, a, b, c, d @ 0..0x80, rest @ ..] => {
                (u32::from_le_bytes([*a, *b, *c, *d]), rest)
            }
            // `movq $0, (%rsp)`, which probes each page of a large frame
            [0x48, 0xc7, 0x04, 0x24, 0, 0, 0, 0, rest @ ..] => (0, rest),
            // `and $N, %rsp` aligns the stack, and `mov %rsp, %r11` begins a loop of probes.
            // The size cannot be read from the next instructions then.
            [0x48, 0x81 | 0x83, 0xe4, ..] | [0x49, 0x89, 0xe3, ..] => return None,
            // Any other instruction ends the prologue.
            _ => return Some(size),
        };
        size += u64::from(growth);
        code = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(hex: &str) -> Option<u64> {
        let hex = hex.replace(' ', "");
        let code: Vec<u8> = (0..hex.len())
            .step_by(2)
            .map(|start| u8::from_str_radix(&hex[start..start + 2], 16).unwrap())
            .collect();
        frame_size(&code)
    }

    #[test]
    fn a_frame_has_the_saved_registers_and_the_variables() {
        // `File::sync_all`, and `File::set_len` with its early return.
        assert_eq!(
            size("55 4889e5 4157 4156 4154 53 4883ec10 8b1f 53"),
            Some(48)
        );
        assert_eq!(
            size("4885f6 0f888c000000 55 4889e5 4157 4156 4155 4154 53 4883ec18 4889f3"),
            Some(64)
        );
        assert_eq!(
            size("55 4889e5 4881ec00100000 48c7042400000000 4881ec90010000 e8"),
            Some(0x1190)
        );
        assert_eq!(size("55 4889e5 e8"), Some(0));
    }

    #[test]
    fn other_prologues_have_no_size() {
        for code in [
            "",
            "55 53 4883ec18",
            "55 4889e5 53 4883e4c0 4883ec40",
            "55 4889e5 4989e3 4981eb00000100",
        ] {
            assert_eq!(size(code), None, "{code}");
        }
    }
}
