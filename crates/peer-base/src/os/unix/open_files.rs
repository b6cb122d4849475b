//! The soft limit on open files (`RLIMIT_NOFILE`). Only this module changes it.
//!
//! One test process holds the descriptors of all its tests and their peers, so a limit that suits
//! each server can be too low for it. The limit rises only when that is needed, because the
//! children that a test spawns itself inherit it. The keeper gives each of its children the limit
//! that the user chose.

use std::os::fd::RawFd;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::util::mutex::Mutex;

/// The limit is kept at this multiple of the descriptors in use. The rest is for the test's own
/// files and sockets.
const HEADROOM_FACTOR: u64 = 4;

/// How many consecutive descriptor numbers must be free to show that the numbers in use end below
/// them.
const PROBED_DESCRIPTORS: usize = 16;

/// A limit that is high enough for any keeper.
pub const KEEPER_LIMIT: u64 = 1 << 20;

static SOFT_LIMIT: Mutex<SoftLimit> = Mutex::new(SoftLimit {
    chosen: 0,
    known: 0,
});

/// What this process knows about its soft limit. A limit other than `known` was set by the user's
/// code.
struct SoftLimit {
    /// The limit that the user chose.
    chosen: u64,
    /// The limit that the process started with, or that this module set last.
    known: u64,
}

impl SoftLimit {
    /// Returns the limit that the user chose, given the `current` limit in the kernel.
    ///
    /// If `current` is not the value that this module knows, the user's code has set it since.
    fn chosen(&self, current: u64) -> u64 {
        if current == self.known {
            self.chosen
        } else {
            current
        }
    }

    /// Raises the soft limit towards `wanted`. `set` returns whether the kernel accepts a limit.
    fn raise(&mut self, limits: KernelLimits, wanted: u64, mut set: impl FnMut(u64) -> bool) {
        // Avoid the values that user code is likely to set, the hard limit and round numbers, so
        // that such a change is noticed.
        let odd_wanted = wanted | 1;
        let mut candidate = odd_wanted.min(limits.hard.saturating_sub(1));

        while candidate > limits.soft {
            let is_accepted = set(candidate);
            if is_accepted {
                // If the user's code has set the old limit, remember that as the user's choice.
                self.chosen = self.chosen(limits.soft);
                self.known = candidate;
                return;
            }
            // macOS refuses more than `kern.maxfilesperproc`, even if the hard limit is unlimited.
            candidate = limits.soft.midpoint(candidate);
        }
    }
}

/// The limits that the kernel has for this process. `u64::MAX` means unlimited.
#[derive(Clone, Copy)]
struct KernelLimits {
    soft: u64,
    hard: u64,
}

impl KernelLimits {
    fn read() -> Self {
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        Self {
            soft: current.unwrap_or(u64::MAX),
            hard: maximum.unwrap_or(u64::MAX),
        }
    }
}

/// Sets the soft limit, at most to the hard limit, and returns whether that succeeded. It makes
/// only system calls, so a child may call it before `execve`.
pub fn set_soft_limit(soft: u64) -> bool {
    let maximum = getrlimit(Resource::Nofile).maximum;
    let current = match soft.min(maximum.unwrap_or(u64::MAX)) {
        u64::MAX => None,
        limit => Some(limit),
    };
    setrlimit(Resource::Nofile, Rlimit { current, maximum }).is_ok()
}

/// Records the limit that this process starts with. Call it before `main`.
pub fn record_initial_limit() {
    let current = KernelLimits::read().soft;
    *SOFT_LIMIT.lock() = SoftLimit {
        chosen: current,
        known: current,
    };
}

/// Returns the limit that this process would have if this module had never raised it.
pub fn user_limit() -> u64 {
    let record = SOFT_LIMIT.lock();
    record.chosen(KernelLimits::read().soft)
}

/// Raises the limit if a quarter of it is in use, unless the user's code has set it. Call it before
/// opening descriptors whose number grows with the number of tests, peers or ports.
pub fn raise_if_needed() {
    let mut record = SOFT_LIMIT.lock();
    let limits = KernelLimits::read();
    let is_set_by_user = limits.soft != record.known;
    if is_set_by_user {
        return;
    }

    // The kernel assigns the lowest free number, so a high number in use shows that many
    // descriptors are open.
    let threshold = limits.soft / HEADROOM_FACTOR;
    if (threshold..).take(PROBED_DESCRIPTORS).any(is_open) {
        let wanted = limits.soft.saturating_mul(HEADROOM_FACTOR);
        record.raise(limits, wanted, set_soft_limit);
    }
}

/// Raises the limit to at least `wanted`, or as far as the system allows.
pub fn raise_to(wanted: u64) {
    let mut record = SOFT_LIMIT.lock();
    let limits = KernelLimits::read();
    if limits.soft < wanted {
        record.raise(limits, wanted, set_soft_limit);
    }
}

fn is_open(number: u64) -> bool {
    let Ok(fd) = RawFd::try_from(number) else {
        return false;
    };
    // SAFETY: `F_GETFD` changes nothing, and accepts a number that is not open.
    let flags = unsafe { libc::fcntl(fd, libc::F_GETFD) };
    flags >= 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(soft: u64, hard: u64) -> KernelLimits {
        KernelLimits { soft, hard }
    }

    #[test]
    fn the_limit_rises_as_far_as_the_system_allows() {
        for (hard, accepted, expected) in [
            (u64::MAX, u64::MAX, 1025..=1025),
            (500, 500, 499..=499),
            (256, 256, 256..=256),
            (u64::MAX, 700, 478..=700),
        ] {
            let mut soft = SoftLimit {
                chosen: 256,
                known: 256,
            };
            soft.raise(limits(256, hard), 1024, |limit| limit <= accepted);
            assert!(expected.contains(&soft.known), "{hard}: {}", soft.known);
            assert_eq!(soft.chosen(soft.known), 256);
        }
    }

    #[test]
    fn a_limit_that_user_code_sets_becomes_the_chosen_one() {
        let mut soft = SoftLimit {
            chosen: 256,
            known: 256,
        };
        soft.raise(limits(256, 4096), 1024, |_| true);
        soft.raise(limits(soft.known, 4096), KEEPER_LIMIT, |_| true);
        assert_eq!(
            [soft.known, 100, 1024, 4096].map(|current| soft.chosen(current)),
            [256, 100, 1024, 4096]
        );

        soft.raise(limits(100, 4096), KEEPER_LIMIT, |_| true);
        assert_eq!(soft.chosen(soft.known), 100);
    }
}
