//! All output of a peer, across its restarts: the newest part in memory, and the rest in a file.
//!
//! The spool is a sequence of records. Each has a header and the bytes of one read. A *position* counts the bytes of all
//! earlier records.

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};

use super::output::Source;
use crate::resources;
use crate::util::name;

#[cfg(test)]
mod tests;

/// The most bytes of output that the file of one peer takes.
const LIMIT: u64 = 2 << 30;
/// The memory holds two segments of about this size. So a peer that prints less than twice as much has no file.
const SEGMENT: usize = 1 << 20;
/// The space that the file leaves free, since the peers may write to the same disk.
const SPARED: u64 = 64 << 20;
/// The most bytes of output in one record.
const LONGEST: usize = 16 << 10;
/// The source, the time in nanoseconds, and the length.
const HEADER: usize = 1 + 8 + 2;
/// How many bytes a reader gets at once. The longest record fits.
const BATCH: usize = 64 << 10;

/// Why a part of the output is missing.
#[derive(Clone, Debug)]
pub(super) struct Loss(Arc<str>);

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a part of its output is lost: {}", self.0)
    }
}

/// Records that follow each other in memory.
#[derive(Debug, Default)]
struct Segment {
    records: Vec<u8>,
    /// How many bytes of output they have.
    printed: u64,
    /// Whether the line of each source has begun before them.
    is_within_line: [bool; 2],
}

#[derive(Debug)]
pub(super) struct Spool {
    /// The bytes of output that the file may still take.
    room: u64,
    file: Option<File>,
    /// The file has the records before this position.
    written: u64,
    /// The memory has the records from this position on. Those between `written` and here are lost.
    in_memory: u64,
    /// The older one first.
    segments: [Segment; 2],
    /// Whether the last line of each source is incomplete.
    is_within_line: [bool; 2],
    /// Once it is set, the file takes nothing more.
    loss: Option<Loss>,
    /// The positions at which the output of a process begins.
    starts: Vec<u64>,
}

impl Default for Spool {
    fn default() -> Self {
        let (segments, is_within_line, starts) = Default::default();
        Self { room: LIMIT, file: None, written: 0, in_memory: 0, segments, is_within_line, loss: None, starts }
    }
}

impl Spool {
    /// The position of the next record.
    pub(super) fn end(&self) -> u64 {
        self.in_memory + (self.segments[0].records.len() + self.segments[1].records.len()) as u64
    }

    /// Returns the position at which the output of a new process begins.
    pub(super) fn begin_process(&mut self) -> u64 {
        let end = self.end();
        self.is_within_line = [false; 2];
        if self.starts.last() != Some(&end) {
            self.starts.push(end);
        }
        end
    }

    /// The positions at which the output of each process begins, and the end.
    pub(super) fn bounds(&self) -> Vec<u64> {
        self.starts.iter().copied().chain([self.end()]).collect()
    }

    /// Appends output. Returns the loss that this has caused, if it is the first one.
    pub(super) fn push(&mut self, source: Source, time: Duration, bytes: &[u8]) -> Option<Loss> {
        let was_whole = self.loss.is_none();
        for bytes in bytes.chunks(LONGEST) {
            if self.segments[1].records.len() + HEADER + bytes.len() > SEGMENT {
                self.rotate();
            }
            let Segment { records, printed, .. } = &mut self.segments[1];
            records.push(u8::from(source == Source::Stderr));
            records.extend_from_slice(&u64::try_from(time.as_nanos()).unwrap_or(u64::MAX).to_le_bytes());
            records.extend_from_slice(&(bytes.len() as u16).to_le_bytes());
            records.extend_from_slice(bytes);
            *printed += bytes.len() as u64;
            self.is_within_line[source as usize] = !matches!(bytes, [.., b'\n']);
        }
        self.loss.clone().filter(|_| was_whole)
    }

    /// Moves the older segment to the file, and uses its memory for a new one.
    fn rotate(&mut self) {
        if self.loss.is_none() && !self.segments[0].records.is_empty() {
            self.loss = self.write().err().map(|why| Loss(why.into()));
        }
        self.in_memory += self.segments[0].records.len() as u64;
        self.segments[0].records.clear();
        (self.segments[0].printed, self.segments[0].is_within_line) = (0, self.is_within_line);
        self.segments.swap(0, 1);
    }

    fn write(&mut self) -> Result<(), String> {
        let Segment { records, printed, .. } = &self.segments[0];
        let too_much = || format!("it has printed more than the limit of {} GiB", LIMIT >> 30);
        self.room = self.room.checked_sub(*printed).ok_or_else(too_much)?;
        let end = self.written + records.len() as u64;
        // The kernel would end this process with SIGXFSZ.
        if getrlimit(Resource::Fsize).current.is_some_and(|limit| end > limit) {
            return Err("its file would exceed the limit of `ulimit -f`".to_owned());
        }
        let failed = |error| format!("cannot write it to a file in `{}`: {error}", resources::base().display());
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(create().map_err(failed)?),
        };
        // Some file systems report no size.
        let disk = rustix::fs::fstatvfs(file).ok().filter(|disk| disk.f_blocks > 0);
        if disk.is_some_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) < SPARED) {
            return Err(failed(io::Error::other(format!("less than {} MiB of the disk are free", SPARED >> 20))));
        }
        file.write_all_at(records, self.written).map_err(failed)?;
        self.written = end;
        Ok(())
    }

    /// Fails if a record between these positions is lost.
    pub(super) fn check(&self, range: Range<u64>) -> Result<(), Loss> {
        let is_hit = range.start.max(self.written) < range.end.min(self.in_memory);
        self.loss.clone().filter(|_| is_hit).map_or(Ok(()), Err)
    }

    /// The position of the oldest record that follows every loss, and whether it is within a line of each source.
    pub(super) fn after_loss(&self) -> (u64, [bool; 2]) {
        (self.in_memory, self.segments[0].is_within_line)
    }

    /// Copies the first records between these positions.
    pub(super) fn read(&self, range: Range<u64>) -> Result<Records, Loss> {
        let most = |available: u64| available.min(range.end - range.start).min(BATCH as u64) as usize;
        let bytes = match (range.start.checked_sub(self.in_memory), &self.file) {
            (Some(at), _) => {
                let ([older, newer], at) = (&self.segments, at as usize);
                let rest = match at.checked_sub(older.records.len()) {
                    None => &older.records[at..],
                    Some(at) => &newer.records[at..],
                };
                rest[..most(rest.len() as u64)].to_vec()
            }
            (None, Some(file)) if range.start < self.written => {
                let mut bytes = vec![0; most(self.written - range.start)];
                let read = file.read_exact_at(&mut bytes, range.start);
                read.map_err(|error| Loss(format!("cannot read its file: {error}").into()))?;
                bytes
            }
            (None, _) => return Err(self.loss.clone().expect("only a loss leaves a gap")),
        };
        let records = Records(bytes);
        records.iter().next().ok_or_else(|| Loss("its file is damaged".into()))?;
        Ok(records)
    }
}

/// Creates a file without a name, beside the directories of the tests. It lives as long as its descriptor: a peer may
/// outlive the directory of its test, and a killed origin leaves nothing.
fn create() -> io::Result<File> {
    loop {
        let path = resources::base().join(name::random_name("peer-output"));
        match File::options().read(true).write(true).create_new(true).mode(0o600).open(&path) {
            // A process with the same pid in another container has made it.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.and_then(|file| fs::remove_file(&path).map(|()| file)),
        }
    }
}

/// A copy of some records. The last one may be cut, and then does not count.
pub(super) struct Records(Vec<u8>);

pub(super) struct Record<'a> {
    pub(super) source: Source,
    /// Counted from the start of the process.
    pub(super) time: Duration,
    pub(super) bytes: &'a [u8],
}

impl Record<'_> {
    /// The distance to the position of the next record.
    pub(super) fn size(&self) -> u64 {
        (HEADER + self.bytes.len()) as u64
    }
}

impl Records {
    pub(super) fn iter(&self) -> impl Iterator<Item = Record<'_>> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let ([source, time @ .., low, high], more) = rest.split_first_chunk::<HEADER>()?;
            let (bytes, more) = more.split_at_checked(u16::from_le_bytes([*low, *high]).into())?;
            rest = more;
            let source = if *source == 0 { Source::Console } else { Source::Stderr };
            Some(Record { source, time: Duration::from_nanos(u64::from_le_bytes(*time)), bytes })
        })
    }
}
