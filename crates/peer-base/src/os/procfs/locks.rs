//! The lines about file locks, which `/proc/locks` and the `fdinfo` file of a descriptor share.
//!
//! ```text
//! 1: FLOCK  ADVISORY  WRITE 359 00:13:11691 0 EOF
//! 2: OFDLCK ADVISORY  READ -1 fe:00:4711 10 19
//! 2: -> POSIX  ADVISORY  WRITE 360 fe:00:4711 0 EOF
//! ```
//!
//! An arrow marks a request that waits. The device is not parsed, because on some file systems,
//! such as btrfs and overlayfs, it is not the one that `stat` returns.

use super::fields::ProcFields;

/// A lock that is held or requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockRow {
    pub is_waiting: bool,
    pub kind: LockKind,
    pub is_exclusive: bool,
    /// The process that has made the request. It may have ended since, and left the lock to a
    /// child. `None` for [`LockKind::OpenFile`], and for a process that `/proc` does not show.
    pub pid: Option<u32>,
    pub inode: u64,
    pub range: ByteRange,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockKind {
    /// A lock of `flock`. It belongs to an open file description, and covers the whole file.
    Flock,
    /// A lock of `F_SETLK` or `lockf`. It belongs to a process.
    Posix,
    /// A lock of `F_OFD_SETLK`. It belongs to an open file description.
    OpenFile,
}

/// The bytes of a file from `first` up to and including `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ByteRange {
    pub first: u64,
    /// `None` if the range has no end.
    pub last: Option<u64>,
}

impl ByteRange {
    pub const WHOLE_FILE: Self = Self {
        first: 0,
        last: None,
    };

    pub fn overlaps(self, other: Self) -> bool {
        let reaches = |range: Self, byte| range.last.is_none_or(|last| byte <= last);
        reaches(self, other.first) && reaches(other, self.first)
    }
}

impl LockRow {
    /// Returns `None` for a line about something else, such as a lease.
    pub fn parse(line: &str) -> Option<Self> {
        // The first word is the number of the line.
        let mut words = line.split_ascii_whitespace().skip(1).peekable();
        let is_waiting = words.next_if_eq(&"->").is_some();

        let kind = match words.next()? {
            "FLOCK" => LockKind::Flock,
            "POSIX" => LockKind::Posix,
            "OFDLCK" => LockKind::OpenFile,
            _ => return None,
        };
        let _advisory = words.next()?;
        let is_exclusive = match words.next()? {
            "WRITE" => true,
            "READ" => false,
            _ => return None,
        };

        let pid: i32 = words.next()?.parse().ok()?;
        let (_device, inode) = words.next()?.rsplit_once(':')?;
        let first = words.next()?.parse().ok()?;
        let last = match words.next()? {
            "EOF" => None,
            number => Some(number.parse().ok().filter(|last| *last >= first)?),
        };

        Some(Self {
            is_waiting,
            kind,
            is_exclusive,
            pid: u32::try_from(pid).ok().filter(|pid| *pid != 0),
            inode: inode.parse().ok()?,
            range: ByteRange { first, last },
        })
    }
}

impl ProcFields {
    /// Lists the locks in an `fdinfo` file: those of the descriptor's open file description, and
    /// those that its process has taken through that description.
    pub fn locks(&self) -> impl Iterator<Item = LockRow> {
        self.0
            .lines()
            .filter_map(|line| LockRow::parse(line.strip_prefix("lock:")?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(first: u64, last: Option<u64>) -> ByteRange {
        ByteRange { first, last }
    }

    #[test]
    fn a_descriptor_lists_its_locks_but_not_its_lease() {
        let text = "pos:\t0\nino:\t7\n\
                    lock:\t1: FLOCK  ADVISORY  WRITE 359 00:13:7 0 EOF\n\
                    lock:\t2: OFDLCK ADVISORY  READ -1 103:0a:7 10 19\n\
                    lock:\t3: LEASE  ACTIVE    READ 359 00:13:7 0 EOF\n";
        let whole = LockRow {
            is_waiting: false,
            kind: LockKind::Flock,
            is_exclusive: true,
            pid: Some(359),
            inode: 7,
            range: ByteRange::WHOLE_FILE,
        };
        let part = LockRow {
            kind: LockKind::OpenFile,
            is_exclusive: false,
            pid: None,
            range: range(10, Some(19)),
            ..whole
        };

        let locks: Vec<_> = ProcFields(text.to_owned()).locks().collect();
        assert_eq!(locks, [whole, part]);
    }

    #[test]
    fn a_request_waits_at_any_depth() {
        for arrow in ["->", "  ->"] {
            let line = format!("2: {arrow} POSIX  ADVISORY  WRITE 360 fe:00:7 5 EOF");
            let row = LockRow::parse(&line).unwrap();
            assert!(row.is_waiting);
            assert_eq!((row.kind, row.range), (LockKind::Posix, range(5, None)));
        }
    }

    #[test]
    fn ranges_overlap_if_they_share_a_byte() {
        let middle = range(10, Some(19));
        assert!(middle.overlaps(range(19, None)));
        assert!(middle.overlaps(range(0, Some(10))));
        assert!(!middle.overlaps(range(20, None)));
        assert!(!middle.overlaps(range(0, Some(9))));
    }
}
