//! The memory that a clock shares with its processes: a page of code, and a page of data behind it.

use std::fs::File;
use std::io::{self, Write};
use std::mem::offset_of;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::SeqCst;

use rustix::fs::{MemfdFlags, memfd_create};

use super::time;
use crate::formula::{Formula, SECOND};

pub(crate) const PAGE: usize = 4096;
/// The distance between the functions in the page of code. They are in the order of
/// `vdso::FUNCTIONS`.
const ENTRY: u64 = 128;
const WORDS: usize = size_of::<Formula>() / size_of::<i64>();

#[repr(C)]
struct Data {
    formula: [AtomicI64; WORDS],
    /// Odd while the formula is being changed. A reader repeats its work if the version has changed
    /// meanwhile.
    version: AtomicI64,
    /// The last version from which a process has read a wrong time.
    read: AtomicI64,
    /// The last version from which a process has read any time.
    seen: AtomicI64,
    /// The seconds by which `CLOCK_TAI` is ahead.
    tai: AtomicI64,
}

// SAFETY: `stubs.s` defines the symbol, with this many constant bytes.
unsafe extern "C" {
    #[link_name = concat!("peer_clock_code_", env!("CARGO_PKG_VERSION_MAJOR"), "_", env!("CARGO_PKG_VERSION_MINOR"))]
    safe static CODE: [u8; PAGE];
}

// Compiled Rust cannot be copied to another process, because it may call other functions.
std::arch::global_asm!(
    include_str!("stubs.s"),
    code = sym CODE,
    PAGE = const PAGE,
    ENTRY = const ENTRY,
    SECOND = const SECOND,
    REALTIME = const libc::CLOCK_REALTIME,
    REALTIME_COARSE = const libc::CLOCK_REALTIME_COARSE,
    TAI = const libc::CLOCK_TAI,
    MONOTONIC = const libc::CLOCK_MONOTONIC,
    MONOTONIC_COARSE = const libc::CLOCK_MONOTONIC_COARSE,
    MONOTONIC_CLOCKS = const time::MONOTONIC_CLOCKS,
    skipped = const offset_of!(Formula, skipped),
    seen = const offset_of!(Data, seen),
    base = const offset_of!(Formula, base),
    offset = const offset_of!(Formula, offset),
    drift = const offset_of!(Formula, drift),
    drift_since = const offset_of!(Formula, drift_since),
    strobe = const offset_of!(Formula, strobe),
    strobe_since = const offset_of!(Formula, strobe_since),
    period = const offset_of!(Formula, period),
    version = const offset_of!(Data, version),
    read = const offset_of!(Data, read),
    tai = const offset_of!(Data, tai),
);

/// Returns the addresses of the functions in a process that has mapped the memory at `start`.
pub(crate) fn functions(start: u64) -> [u64; 3] {
    [0, 1, 2].map(|index| start + index * ENTRY)
}

pub(crate) struct Pages {
    file: File,
    /// The address of both pages in this process.
    start: usize,
}

impl Pages {
    pub(crate) fn new() -> io::Result<Self> {
        let mut file = File::from(memfd_create("peer-clock", MemfdFlags::CLOEXEC)?);
        file.write_all([CODE, [0; PAGE]].as_flattened())?;
        let access = libc::PROT_READ | libc::PROT_WRITE;
        // SAFETY: the kernel chooses a free address.
        let start = unsafe {
            libc::mmap(
                std::ptr::null_mut(),
                2 * PAGE,
                access,
                libc::MAP_SHARED,
                file.as_raw_fd(),
                0,
            )
        };
        if start == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let pages = Self {
            file,
            start: start.expose_provenance(),
        };
        pages
            .data()
            .tai
            .store(time::lead_of(libc::CLOCK_TAI) / SECOND, SeqCst);
        Ok(pages)
    }

    /// Publishes the result of `make`. The readers wait while it runs, so a new rate can begin
    /// without a jump. Only one thread may call this at a time.
    pub(crate) fn publish(&self, make: impl FnOnce() -> Formula) -> Formula {
        self.freeze();
        let formula = make();
        // SAFETY: a formula consists of `WORDS` integers.
        let words = unsafe { std::mem::transmute::<Formula, [i64; WORDS]>(formula) };
        self.data()
            .formula
            .iter()
            .zip(words)
            .for_each(|(field, word)| field.store(word, SeqCst));
        self.data().version.fetch_add(1, SeqCst);
        formula
    }

    /// Makes the readers wait until [`publish`](Self::publish) or [`thaw`](Self::thaw).
    pub(crate) fn freeze(&self) {
        self.data().version.fetch_or(1, SeqCst);
    }

    pub(crate) fn thaw(&self) {
        self.data().version.fetch_and(!1, SeqCst);
    }

    /// Records a read of the current formula, or a timer on it. `is_wrong` means that a fault was
    /// visible.
    pub(crate) fn mark_read(&self, is_wrong: bool) {
        [false, is_wrong]
            .into_iter()
            .for_each(|is_wrong| self.mark(is_wrong).store(self.version(), SeqCst));
    }

    /// Whether a process has read a time from the current formula, and with `is_wrong`, a wrong
    /// one.
    pub(crate) fn was_read(&self, is_wrong: bool) -> bool {
        self.mark(is_wrong).load(SeqCst) == self.version()
    }

    fn mark(&self, is_wrong: bool) -> &AtomicI64 {
        if is_wrong {
            &self.data().read
        } else {
            &self.data().seen
        }
    }

    fn version(&self) -> i64 {
        self.data().version.load(SeqCst) & !1
    }

    fn data(&self) -> &Data {
        // SAFETY: the mapping lives as long as `self`. `Data` consists of atomics, so other
        // processes may change it.
        unsafe { &*std::ptr::with_exposed_provenance(self.start + PAGE) }
    }
}

impl AsFd for Pages {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

impl Drop for Pages {
    fn drop(&mut self) {
        // SAFETY: this value owns the mapping, and no reference points into it.
        unsafe { libc::munmap(std::ptr::with_exposed_provenance_mut(self.start), 2 * PAGE) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formula::tests::samples;
    use crate::os::time::{Timespec, timespec};

    static NOW: AtomicI64 = AtomicI64::new(0);

    extern "C" fn monotonic(_: i32, out: &mut Timespec) -> i32 {
        *out = timespec(NOW.load(SeqCst));
        0
    }

    #[test]
    fn the_code_computes_what_the_formula_does() {
        type Stub =
            extern "C" fn(usize, usize, usize, extern "C" fn(i32, &mut Timespec) -> i32) -> i64;
        let pages = Pages::new().unwrap();
        // SAFETY: the first page holds functions of this type.
        let [clock_gettime, gettimeofday, time] = unsafe {
            assert_eq!(
                libc::mprotect(pages.start as _, PAGE, libc::PROT_READ | libc::PROT_EXEC),
                0
            );
            functions(pages.start as u64)
                .map(|address| std::mem::transmute::<*const (), Stub>(address as _))
        };
        let bases = [
            1000,
            1_800_000_000 * SECOND - 250,
            7_000_000_000 * SECOND - 250,
        ];
        for formula in samples().flat_map(|formula| bases.map(|base| Formula { base, ..formula })) {
            for now in (150..300).chain([SECOND - 1, 86_400 * SECOND + 123_456_789]) {
                pages.publish(|| formula);
                NOW.store(now, SeqCst);
                let ([seconds, nanos], mut out) = (timespec(formula.at(now)), [0_i64; 5]);
                let at = out.as_mut_ptr().expose_provenance();
                let results = [
                    clock_gettime(0, at, 0, monotonic),
                    gettimeofday(at + 16, 0, 0, monotonic),
                    time(at + 32, 0, 0, monotonic),
                ];
                assert_eq!(
                    (results, out),
                    (
                        [0, 0, seconds],
                        [seconds, nanos, seconds, nanos / 1000, seconds]
                    )
                );
                assert_eq!(
                    [true, false].map(|wrong| pages.was_read(wrong)),
                    [formula.error(now) != 0, true]
                );
                for (clock, lead) in [
                    (libc::CLOCK_BOOTTIME, formula.skipped),
                    (libc::CLOCK_THREAD_CPUTIME_ID, 0),
                ] {
                    clock_gettime(clock as usize, at, 0, monotonic);
                    assert_eq!(out[..2], timespec(now + lead));
                }
            }
        }
    }
}
