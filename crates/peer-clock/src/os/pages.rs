//! The memory that a clock shares with its processes: a page of code, and a page of data behind it.

use std::fs::File;
use std::io::{self, Write};
use std::mem::offset_of;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::SeqCst;

use rustix::fs::{MemfdFlags, memfd_create};

use super::time;
use crate::formula::{ClockFormula, SECOND};

pub(crate) const PAGE: usize = 4096;
/// The distance between the functions in the page of code. They are in the order of
/// `vdso::FUNCTIONS`.
const ENTRY: u64 = 128;
const FORMULA_WORDS: usize = size_of::<ClockFormula>() / size_of::<i64>();

#[repr(C)]
struct DataPage {
    formula: [AtomicI64; FORMULA_WORDS],
    /// Odd while the formula is being changed. A reader repeats its work if the version has changed
    /// meanwhile.
    version: AtomicI64,
    /// The last version from which a process has read a wrong time.
    last_wrong_read: AtomicI64,
    /// The last version from which a process has read any time.
    last_read: AtomicI64,
    /// The seconds by which `CLOCK_TAI` is ahead.
    tai_lead: AtomicI64,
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
    skipped = const offset_of!(ClockFormula, skipped),
    last_read = const offset_of!(DataPage, last_read),
    base = const offset_of!(ClockFormula, base),
    offset = const offset_of!(ClockFormula, offset),
    drift = const offset_of!(ClockFormula, drift),
    drift_since = const offset_of!(ClockFormula, drift_since),
    strobe = const offset_of!(ClockFormula, strobe),
    strobe_since = const offset_of!(ClockFormula, strobe_since),
    period = const offset_of!(ClockFormula, period),
    version = const offset_of!(DataPage, version),
    last_wrong_read = const offset_of!(DataPage, last_wrong_read),
    tai_lead = const offset_of!(DataPage, tai_lead),
);

/// Returns the addresses of the functions in a process that has mapped the memory at `start`.
pub(crate) fn function_addresses(start: u64) -> [u64; 3] {
    [0, 1, 2].map(|index| start + index * ENTRY)
}

pub(crate) struct SharedPages {
    file: File,
    /// The address of both pages in this process.
    start: usize,
}

impl SharedPages {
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
        let tai_lead = time::lead_of(libc::CLOCK_TAI) / SECOND;
        pages.data().tai_lead.store(tai_lead, SeqCst);
        Ok(pages)
    }

    /// Publishes the result of `make_formula`. The readers wait while it runs, so a new rate can
    /// begin without a jump. Only one thread may call this at a time.
    pub(crate) fn publish(&self, make_formula: impl FnOnce() -> ClockFormula) -> ClockFormula {
        self.freeze();
        let formula = make_formula();

        // SAFETY: a formula consists of `FORMULA_WORDS` integers.
        let words = unsafe { std::mem::transmute::<ClockFormula, [i64; FORMULA_WORDS]>(formula) };
        for (field, word) in self.data().formula.iter().zip(words) {
            field.store(word, SeqCst);
        }

        // The next version is even, which thaws the clock.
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

    /// Records a read of the current formula, or a timer on it. `is_wrong_time` means that a fault
    /// of the wall clock was visible.
    pub(crate) fn mark_read(&self, is_wrong_time: bool) {
        self.data().last_read.store(self.version(), SeqCst);
        if is_wrong_time {
            self.data().last_wrong_read.store(self.version(), SeqCst);
        }
    }

    /// Whether a process has read a time from the current formula.
    pub(crate) fn was_read(&self) -> bool {
        self.data().last_read.load(SeqCst) == self.version()
    }

    /// Whether a process has read a wrong time from the current formula.
    pub(crate) fn was_wrong_time_read(&self) -> bool {
        self.data().last_wrong_read.load(SeqCst) == self.version()
    }

    /// Returns the version of the current formula, even while the clock is frozen.
    fn version(&self) -> i64 {
        self.data().version.load(SeqCst) & !1
    }

    fn data(&self) -> &DataPage {
        // SAFETY: the mapping lives as long as `self`. `DataPage` consists of atomics, so other
        // processes may change it.
        unsafe { &*std::ptr::with_exposed_provenance(self.start + PAGE) }
    }
}

impl AsFd for SharedPages {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }
}

impl Drop for SharedPages {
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
        let pages = SharedPages::new().unwrap();
        // SAFETY: the first page holds functions of this type.
        let [clock_gettime, gettimeofday, time] = unsafe {
            assert_eq!(
                libc::mprotect(pages.start as _, PAGE, libc::PROT_READ | libc::PROT_EXEC),
                0
            );
            function_addresses(pages.start as u64)
                .map(|address| std::mem::transmute::<*const (), Stub>(address as _))
        };
        let bases = [
            1000,
            1_800_000_000 * SECOND - 250,
            7_000_000_000 * SECOND - 250,
        ];
        for formula in
            samples().flat_map(|formula| bases.map(|base| ClockFormula { base, ..formula }))
        {
            for now in (150..300).chain([SECOND - 1, 86_400 * SECOND + 123_456_789]) {
                pages.publish(|| formula);
                NOW.store(now, SeqCst);
                let [seconds, nanos] = timespec(formula.wall_time(now));

                let mut out = [0_i64; 5];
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
                    [pages.was_wrong_time_read(), pages.was_read()],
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
