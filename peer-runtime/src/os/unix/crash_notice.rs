//! What a node that crashes writes to its console, for its origin: where to look.
//!
//! The node waits for the look, and its connection may be locked by the thread that crashes. So this is a line of the
//! console, which the origin does not show.

use std::fmt::Write;
use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Begins the line. Programs do not print its first character.
const MARK: &str = "\x1epeer looks at ";

/// The program counter, the stack pointer, the frame pointer, and the link register if the processor has one.
pub(crate) type FrameRegisters = [u64; 4];

/// Where a thread crashes. Its node waits for `ToPeer::Seen`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CrashNotice {
    pub(crate) registers: FrameRegisters,
}

/// Where a process was when it crashed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CrashReport {
    /// The user's source location, or another explanation.
    pub(crate) place: Option<String>,
    /// What a crash dump has besides.
    pub(crate) details: String,
    pub(crate) is_overflow: bool,
}

/// A text of limited size, since a signal handler may not allocate.
pub(crate) struct Line {
    bytes: [u8; 96],
    length: usize,
}

impl Line {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.length]
    }
}

impl Write for Line {
    fn write_str(&mut self, text: &str) -> std::fmt::Result {
        let end = self.length + text.len();
        self.bytes.get_mut(self.length..end).ok_or(std::fmt::Error)?.copy_from_slice(text.as_bytes());
        self.length = end;
        Ok(())
    }
}

impl CrashNotice {
    pub(crate) fn line(&self) -> Line {
        let ([pc, sp, frame, link], mut line) = (self.registers, Line { bytes: [0; 96], length: 0 });
        // It fits: each number has at most 16 digits.
        let _ = writeln!(line, "{MARK}{pc:x} {sp:x} {frame:x} {link:x}");
        line
    }

    /// Finds a notice in what a node printed, and where it is.
    pub(crate) fn find(printed: &[u8]) -> Option<(Range<usize>, Self)> {
        let start = printed.windows(MARK.len()).position(|part| part == MARK.as_bytes())?;
        let end = start + printed[start..].iter().position(|byte| *byte == b'\n')?;
        let numbers = std::str::from_utf8(&printed[start + MARK.len()..end]).ok()?;
        let mut numbers = numbers.split(' ').map(|number| u64::from_str_radix(number, 16).ok());
        let mut next = || numbers.next().flatten();
        // Servers of earlier releases omit the link register.
        Some((start..end + 1, Self { registers: [next()?, next()?, next()?, next().unwrap_or_default()] }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_is_found_between_other_output() {
        let notice = CrashNotice { registers: [u64::MAX; 4] };
        let printed = [b"\x1elistening\n", notice.line().bytes(), b"bye"].concat();
        assert_eq!(CrashNotice::find(&printed), Some((11..printed.len() - 3, notice)));
        assert_eq!(CrashNotice::find(b"\x1epeer looks at 1 2 3\n").unwrap().1.registers, [1, 2, 3, 0]);
        let others = [&b"\x1e"[..], b"\x1epeer looks at x\n", b"peer looks at 1 2 3\n", &printed[..30]];
        assert!(others.iter().all(|other| CrashNotice::find(other).is_none()));
    }
}
