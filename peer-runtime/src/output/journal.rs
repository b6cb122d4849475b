//! The journal, which stores all output of a peer across its restarts, and the origin's notes about
//! the peer. The newest part is in memory, and the rest is in a file.
//!
//! The journal is a sequence of records. Each record consists of a header, which says who wrote it,
//! and the bytes of one note or of one read from the peer's output. A *position* is a byte offset
//! into this sequence.
//!
//! The test's readers, the last lines in an error and the report all read the journal.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::name;
use rustix::process::{Resource, getrlimit};

use crate::resources;

#[cfg(test)]
mod tests;

/// Maximum number of output bytes that the journal file of one peer holds.
const MAX_FILE_BYTES: u64 = 2 << 30;
/// Approximate size of each of the two in-memory segments. A peer that prints less than twice this
/// amount needs no journal file.
const SEGMENT_BYTES: usize = 1 << 20;
/// The disk space that the journal file must leave free, because the peers may write to the same
/// disk.
const MIN_FREE_DISK_BYTES: u64 = 64 << 20;
/// Maximum number of output bytes in one record.
const MAX_RECORD_BYTES: usize = 16 << 10;
/// Size of a record header. The header holds the source, the time in nanoseconds, and the length.
const HEADER_BYTES: usize = 1 + 8 + 2;
/// Maximum number of bytes that `Journal::read` returns at once. This is enough for the longest
/// record.
const MAX_BATCH_BYTES: usize = 64 << 10;

/// Who wrote a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum OutputSource {
    /// All output of the process, or its standard output alone if standard error is separate.
    Console,
    Stderr,
    /// The origin.
    Note,
}

/// Why a part of the output is missing.
#[derive(Clone, Debug, thiserror::Error)]
#[error("a part of its output is lost: {0}")]
pub(crate) struct OutputLoss(Arc<str>);

/// A run of consecutive records in memory.
#[derive(Debug, Default)]
struct JournalSegment {
    records: Vec<u8>,
    /// Number of output bytes in the records, excluding their headers.
    output_bytes: u64,
    /// For each of the two output streams, whether the segment begins in the middle of a line.
    is_within_line: [bool; 2],
}

#[derive(Debug)]
pub(crate) struct Journal {
    /// Number of output bytes that may still be written to the file.
    file_bytes_left: u64,
    file: Option<File>,
    /// The file contains all records before this position.
    file_end: u64,
    /// The position of the first record in memory. Records between `written` and this position are
    /// lost.
    memory_start: u64,
    /// The two in-memory segments, oldest first.
    segments: [JournalSegment; 2],
    /// For each of the two output streams, whether its last line is incomplete.
    is_within_line: [bool; 2],
    /// Why output was lost. Once this is set, nothing more is written to the file.
    loss: Option<OutputLoss>,
    /// The position at which the output of each process begins.
    process_starts: Vec<u64>,
    /// How many processes have begun.
    process_count: u64,
}

impl Default for Journal {
    fn default() -> Self {
        Self::with_file_limit(MAX_FILE_BYTES)
    }
}

impl Journal {
    pub(super) fn with_file_limit(room: u64) -> Self {
        let (segments, is_within_line, starts) = Default::default();
        Self {
            file_bytes_left: room,
            file: None,
            file_end: 0,
            memory_start: 0,
            segments,
            is_within_line,
            loss: None,
            process_starts: starts,
            process_count: 0,
        }
    }

    /// The position of the next record.
    pub(crate) fn end_position(&self) -> u64 {
        self.memory_start + (self.segments[0].records.len() + self.segments[1].records.len()) as u64
    }

    /// Returns the position at which the output of a new process begins, and the number of that
    /// process.
    pub(crate) fn begin_process(&mut self) -> (u64, u64) {
        let end = self.end_position();
        self.is_within_line = [false; 2];
        if self.process_starts.last() != Some(&end) {
            self.process_starts.push(end);
        }
        self.process_count += 1;
        (end, self.process_count)
    }

    pub(crate) fn process_count(&self) -> u64 {
        self.process_count
    }

    /// Returns the position at which the output of each process before `end` begins, followed by
    /// `end`.
    pub(crate) fn process_bounds(&self, end: u64) -> Vec<u64> {
        self.process_starts
            .iter()
            .copied()
            .filter(|start| *start < end)
            .chain([end])
            .collect()
    }

    /// Whether no output has been lost.
    pub(super) fn is_intact(&self) -> bool {
        self.loss.is_none()
    }

    /// Whether the next bytes of `source` continue a line.
    pub(super) fn is_within_line(&self, source: OutputSource) -> bool {
        self.is_within_line.get(source as usize) == Some(&true)
    }

    /// Appends output. Returns a `OutputLoss` if this call is the first to lose output.
    pub(crate) fn push(
        &mut self,
        source: OutputSource,
        time: Duration,
        bytes: &[u8],
    ) -> Option<OutputLoss> {
        let was_whole = self.is_intact();
        for bytes in bytes.chunks(MAX_RECORD_BYTES) {
            if self.segments[1].records.len() + HEADER_BYTES + bytes.len() > SEGMENT_BYTES {
                self.rotate();
            }
            let JournalSegment {
                records,
                output_bytes: printed,
                ..
            } = &mut self.segments[1];
            records.push(source as u8);
            records.extend_from_slice(
                &u64::try_from(time.as_nanos())
                    .unwrap_or(u64::MAX)
                    .to_le_bytes(),
            );
            records.extend_from_slice(&(bytes.len() as u16).to_le_bytes());
            records.extend_from_slice(bytes);
            *printed += bytes.len() as u64;
            if let Some(is_within_line) = self.is_within_line.get_mut(source as usize) {
                *is_within_line = !matches!(bytes, [.., b'\n']);
            }
        }
        self.loss.clone().filter(|_| was_whole)
    }

    /// Moves the older segment to the file, and reuses its memory for a new segment.
    fn rotate(&mut self) {
        if self.loss.is_none() && !self.segments[0].records.is_empty() {
            self.loss = self
                .write_older_segment()
                .err()
                .map(|why| OutputLoss(why.into()));
        }
        self.memory_start += self.segments[0].records.len() as u64;
        self.segments[0].records.clear();
        (
            self.segments[0].output_bytes,
            self.segments[0].is_within_line,
        ) = (0, self.is_within_line);
        self.segments.swap(0, 1);
    }

    fn write_older_segment(&mut self) -> Result<(), String> {
        let JournalSegment {
            records,
            output_bytes: printed,
            ..
        } = &self.segments[0];
        let too_much = || {
            format!(
                "the peer has printed more than the limit of {} GiB",
                MAX_FILE_BYTES >> 30
            )
        };
        self.file_bytes_left = self
            .file_bytes_left
            .checked_sub(*printed)
            .ok_or_else(too_much)?;
        let end = self.file_end + records.len() as u64;
        // Do not write beyond the file size limit, because the kernel would kill this process with
        // SIGXFSZ.
        if getrlimit(Resource::Fsize)
            .current
            .is_some_and(|limit| end > limit)
        {
            return Err(
                "the output file would exceed the size limit set by `ulimit -f`".to_owned(),
            );
        }
        let failed = |error| {
            format!(
                "cannot write it to a file in `{}`: {error}",
                resources::priv_dir_base().display()
            )
        };
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(create_unlinked_file().map_err(failed)?),
        };
        // Skip the free-space check on file systems that report no size.
        let disk = rustix::fs::fstatvfs(file)
            .ok()
            .filter(|disk| disk.f_blocks > 0);
        if disk
            .is_some_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) < MIN_FREE_DISK_BYTES)
        {
            return Err(failed(io::Error::other(format!(
                "less than {} MiB of the disk are free",
                MIN_FREE_DISK_BYTES >> 20
            ))));
        }
        file.write_all_at(records, self.file_end).map_err(failed)?;
        self.file_end = end;
        Ok(())
    }

    /// Fails if a record between these positions is lost.
    pub(crate) fn check_intact(&self, range: Range<u64>) -> Result<(), OutputLoss> {
        let is_hit = range.start.max(self.file_end) < range.end.min(self.memory_start);
        self.loss.clone().filter(|_| is_hit).map_or(Ok(()), Err)
    }

    /// Returns the position at which reading can continue after lost output. Also returns, for each
    /// output stream, whether that position is in the middle of a line.
    pub(crate) fn position_after_loss(&self) -> (u64, [bool; 2]) {
        (self.memory_start, self.segments[0].is_within_line)
    }

    /// Copies the first batch of records in `range`.
    pub(crate) fn read(&self, range: Range<u64>) -> Result<JournalBatch, OutputLoss> {
        let most = |available: u64| {
            available
                .min(range.end - range.start)
                .min(MAX_BATCH_BYTES as u64) as usize
        };
        let bytes = match (range.start.checked_sub(self.memory_start), &self.file) {
            (Some(at), _) => {
                let ([older, newer], at) = (&self.segments, at as usize);
                let rest = match at.checked_sub(older.records.len()) {
                    None => &older.records[at..],
                    Some(at) => &newer.records[at..],
                };
                rest[..most(rest.len() as u64)].to_vec()
            }
            (None, Some(file)) if range.start < self.file_end => {
                let mut bytes = vec![0; most(self.file_end - range.start)];
                let read = file.read_exact_at(&mut bytes, range.start);
                read.map_err(|error| {
                    OutputLoss(format!("cannot read the output file: {error}").into())
                })?;
                bytes
            }
            (None, _) => return Err(self.loss.clone().expect("only a loss leaves a gap")),
        };
        let records = JournalBatch(bytes);
        records
            .iter()
            .next()
            .ok_or_else(|| OutputLoss("the output file is damaged".into()))?;
        Ok(records)
    }
}

/// Creates the journal file next to the test directories, and unlinks it at once. An unlinked file
/// stays usable if the peer outlives its test's directory. It also disappears if the origin is
/// killed. The file is not inside a test's directory, where it could be on a simulated disk.
fn create_unlinked_file() -> io::Result<File> {
    loop {
        let path = resources::priv_dir_base().join(name::random_name("peer-output"));
        match File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)
        {
            // A process with the same pid in another container has created this file, so try
            // another name.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.and_then(|file| fs::remove_file(&path).map(|()| file)),
        }
    }
}

/// A copy of consecutive records. The last record may be truncated, in which case it is ignored.
pub(crate) struct JournalBatch(Vec<u8>);

pub(crate) struct JournalRecord<'a> {
    pub(crate) source: OutputSource,
    /// When the bytes arrived, measured from the start of the process.
    pub(crate) time: Duration,
    pub(crate) bytes: &'a [u8],
}

impl JournalRecord<'_> {
    /// Returns the size of this record in the journal, including its header.
    pub(crate) fn size(&self) -> u64 {
        (HEADER_BYTES + self.bytes.len()) as u64
    }
}

impl JournalBatch {
    pub(crate) fn iter(&self) -> impl Iterator<Item = JournalRecord<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let ([source, time @ .., low, high], more) =
                rest.split_first_chunk::<HEADER_BYTES>()?;
            let (bytes, more) = more.split_at_checked(u16::from_le_bytes([*low, *high]).into())?;
            rest = more;
            let source = *[
                OutputSource::Console,
                OutputSource::Stderr,
                OutputSource::Note,
            ]
            .get(usize::from(*source))?;
            Some(JournalRecord {
                source,
                time: Duration::from_nanos(u64::from_le_bytes(*time)),
                bytes,
            })
        })
    }
}
