//! Decides which of the locks on a file are in the way of a request, by the rules of flock(2) and
//! fcntl(2). A lock that only may be in the way is left out, so that no wrong holder is named.

use std::os::fd::RawFd;

use crate::os::procfs::{ByteRange, LockKind, LockRow};

/// A process, and one of its descriptors.
type Descriptor = (u32, RawFd);

/// A lock for which a process waits.
#[derive(Clone, Copy)]
pub(super) struct LockRequest {
    pub(super) pid: u32,
    pub(super) descriptor: RawFd,
    pub(super) kind: LockKind,
    pub(super) is_exclusive: bool,
    /// `None` if the range is unknown.
    pub(super) range: Option<ByteRange>,
}

/// A lock as one descriptor shows it. A duplicated or inherited descriptor shows it again.
#[derive(Clone, Copy)]
pub(super) struct HeldLock {
    pub(super) pid: u32,
    pub(super) descriptor: RawFd,
    pub(super) row: LockRow,
}

impl LockRequest {
    /// Returns the processes that hold each of the conflicting locks among `on_file`. Locks that
    /// look the same count as one lock with all of their holders.
    pub(super) fn find_holders(
        &self,
        on_file: &[HeldLock],
        are_opened_separately: impl Fn(Descriptor, Descriptor) -> bool,
    ) -> Vec<Vec<u32>> {
        let mut locks: Vec<(LockRow, Vec<u32>)> = Vec::new();
        for held in on_file {
            if !self.is_excluded_by(&held.row)
                || self.may_own(held, on_file, &are_opened_separately)
            {
                continue;
            }
            match locks.iter_mut().find(|(row, _)| *row == held.row) {
                Some((_, pids)) if pids.contains(&held.pid) => {}
                Some((_, pids)) => pids.push(held.pid),
                None => locks.push((held.row, vec![held.pid])),
            }
        }
        locks.into_iter().map(|(_, pids)| pids).collect()
    }

    /// Whether such a lock of another owner makes this request wait.
    fn is_excluded_by(&self, held: &LockRow) -> bool {
        // The locks of `flock` and those of `fcntl` ignore each other.
        let is_same_family = (self.kind == LockKind::Flock) == (held.kind == LockKind::Flock);
        let overlaps = match self.range {
            Some(range) => range.overlaps(held.range),
            None => held.range == ByteRange::WHOLE_FILE,
        };
        is_same_family && overlaps && (self.is_exclusive || held.is_exclusive)
    }

    /// Whether `held` may have the same owner as the request, which would replace it.
    fn may_own(
        &self,
        held: &HeldLock,
        on_file: &[HeldLock],
        are_opened_separately: impl Fn(Descriptor, Descriptor) -> bool,
    ) -> bool {
        if held.row.kind != self.kind {
            return false;
        }
        if self.kind == LockKind::Posix {
            return held.pid == self.pid;
        }

        // The descriptor of the request shows all locks of its open file description.
        let own_descriptor = (self.pid, self.descriptor);
        let has_equal_lock = on_file
            .iter()
            .any(|own| (own.pid, own.descriptor) == own_descriptor && own.row == held.row);
        has_equal_lock && !are_opened_separately(own_descriptor, (held.pid, held.descriptor))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An exclusive request for the bytes 10 to 19, through the descriptor 3 of the process 1.
    fn request(kind: LockKind) -> LockRequest {
        LockRequest {
            pid: 1,
            descriptor: 3,
            kind,
            is_exclusive: true,
            range: Some(ByteRange {
                first: 10,
                last: Some(19),
            }),
        }
    }

    /// `lock` has the kind, the mode and the process of a line, and `range` its last two words.
    fn held((pid, descriptor): Descriptor, lock: &str, range: &str) -> HeldLock {
        let line = format!("1: {} 00:01:7 {range}", lock.replacen(' ', " ADVISORY ", 1));
        HeldLock {
            pid,
            descriptor,
            row: LockRow::parse(&line).unwrap(),
        }
    }

    fn holders(request: LockRequest, on_file: &[HeldLock]) -> Vec<Vec<u32>> {
        request.find_holders(on_file, |one, other| one != other)
    }

    #[test]
    fn only_an_overlapping_lock_of_the_same_family_conflicts() {
        let on_file = [
            held((2, 3), "FLOCK WRITE 2", "0 EOF"),
            held((3, 3), "POSIX WRITE 3", "0 9"),
            held((4, 3), "POSIX WRITE 4", "10 10"),
            held((5, 3), "OFDLCK READ -1", "19 EOF"),
        ];
        assert_eq!(holders(request(LockKind::Flock), &on_file), [[2]]);
        assert_eq!(holders(request(LockKind::Posix), &on_file), [[4], [5]]);

        let shared = LockRequest {
            is_exclusive: false,
            ..request(LockKind::OpenFile)
        };
        assert_eq!(holders(shared, &on_file), [[4]]);
    }

    #[test]
    fn a_request_with_an_unknown_range_conflicts_only_with_the_whole_file() {
        let on_file = [
            held((2, 3), "POSIX READ 2", "1 EOF"),
            held((3, 3), "POSIX READ 3", "0 EOF"),
        ];
        let unknown = LockRequest {
            range: None,
            ..request(LockKind::Posix)
        };
        assert_eq!(holders(unknown, &on_file), [[3]]);
    }

    #[test]
    fn an_inherited_lock_has_several_holders() {
        let on_file = [
            held((2, 3), "FLOCK READ 2", "0 EOF"),
            held((2, 4), "FLOCK READ 2", "0 EOF"),
            held((3, 3), "FLOCK READ 2", "0 EOF"),
            held((4, 3), "FLOCK READ 4", "0 EOF"),
        ];
        let expected = [vec![2, 3], vec![4]];
        assert_eq!(holders(request(LockKind::Flock), &on_file), expected);
    }

    #[test]
    fn a_process_waits_for_itself_unless_both_locks_belong_to_the_process() {
        let posix = [held((1, 4), "POSIX WRITE 1", "0 EOF")];
        assert!(holders(request(LockKind::Posix), &posix).is_empty());
        assert_eq!(holders(request(LockKind::OpenFile), &posix), [[1]]);

        let flock = [held((1, 4), "FLOCK WRITE 1", "0 EOF")];
        assert_eq!(holders(request(LockKind::Flock), &flock), [[1]]);
    }

    #[test]
    fn a_lock_that_looks_like_the_own_one_conflicts_only_if_it_was_opened_separately() {
        let on_file = [
            held((1, 3), "OFDLCK READ -1", "0 EOF"),
            held((2, 3), "OFDLCK READ -1", "0 EOF"),
        ];
        let upgrade = request(LockKind::OpenFile);
        assert_eq!(holders(upgrade, &on_file), [[2]]);
        assert!(upgrade.find_holders(&on_file, |_, _| false).is_empty());
    }
}
