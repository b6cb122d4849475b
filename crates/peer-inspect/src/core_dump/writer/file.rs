//! Copies the state of a stopped process into a file without a name.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use peer_base::text::unique_name::random_name;
use peer_base::util::timeouts::{CORE_WRITE_TIMEOUT, Deadline};
use rustix::fs::{Mode, OFlags};
use rustix::process::{Resource, getrlimit};

use super::headers::{self, ProcessNotes};
use super::memory::{ProcessMemory, page_size};
use super::regions::{self, Region};
use crate::core_dump::contents::Segment;
use crate::core_dump::dump::{CoreDump, CoreError};
use crate::core_dump::settings::CoreSettings;
use crate::os::procfs::ProcStat;
use crate::os::{ProcDir, ThreadState, processes};

/// How much memory is copied at once.
const BUFFER_BYTES: usize = 1 << 20;
/// A block of this size that has only zeroes becomes a hole in the file.
const ZERO_BLOCK: &[u8] = &[0; 4 << 10];

/// Writes the core file of a process whose first thread has crashed with `signal`.
pub(super) fn write(
    pid: u32,
    threads: &[ThreadState],
    signal: i32,
    settings: CoreSettings,
) -> Result<CoreDump, CoreError> {
    let tid = threads.first().ok_or(CoreError::Killed)?.tid;
    let process = ProcDir::Id(tid);
    let memory = ProcessMemory::open(tid).map_err(CoreError::Unreadable)?;
    let smaps = process.read_text("smaps").map_err(CoreError::Unreadable)?;
    let auxiliary_vector = fs::read(process.path("auxv")).map_err(CoreError::Unreadable)?;
    let stat = process.stat().map_err(CoreError::Unreadable)?;
    let arguments = process.read_strings("cmdline").unwrap_or_default();

    let regions = regions::parse(&smaps);
    let mapped_files: Vec<_> = regions.iter().filter_map(Region::mapped_file).collect();
    let mut segments = Vec::new();
    for region in &regions {
        segments.extend(region.segments(page_size(), |range| memory.touched_ranges(range).ok()));
    }

    let notes = ProcessNotes {
        pid,
        session: stat.number(ProcStat::SESSION).unwrap_or_default() as u32,
        signal,
        name: &processes::name(pid),
        command_line: &arguments.join(&b' '),
        auxiliary_vector: &auxiliary_vector,
        threads,
        mapped_files: &mapped_files,
        page_size: page_size(),
    };
    let beginning = headers::encode(&notes, &mut segments)?;

    let ends = segments
        .iter()
        .map(|segment| segment.position + segment.stored_bytes);
    let length = ends.max().ok_or(CoreError::Killed)?;
    // Beyond that limit, the kernel would kill this process with SIGXFSZ.
    if getrlimit(Resource::Fsize)
        .current
        .is_some_and(|limit| length > limit)
    {
        return Err(CoreError::TooLong);
    }

    let mut output = Output::create(settings).map_err(CoreError::Unwritable)?;
    output.write(&beginning, 0)?;
    let mut buffer = vec![0; BUFFER_BYTES];
    for segment in &segments {
        copy_segment(&memory, segment, &mut buffer, &mut output)?;
    }

    let file = output.file;
    // The file may end with a hole.
    file.set_len(length).map_err(CoreError::Unwritable)?;
    let contents = CoreDump::read_contents(&file).ok_or(CoreError::Killed)?;

    // These links also lead to a deleted executable, and into another mount namespace.
    let executable = process.path("exe");
    let root = process.path("root");
    let dump = CoreDump::with_binaries(file, contents, Some(&executable), &root);
    Ok(dump)
}

fn copy_segment(
    memory: &ProcessMemory,
    segment: &Segment,
    buffer: &mut [u8],
    output: &mut Output,
) -> Result<(), CoreError> {
    let mut done = 0;
    while done < segment.stored_bytes {
        if output.deadline.remaining().is_zero() {
            return Err(CoreError::TimedOut);
        }

        let wanted = (segment.stored_bytes - done).min(buffer.len() as u64) as usize;
        match memory.read(segment.addresses.start + done, &mut buffer[..wanted]) {
            Ok(0) => return Err(CoreError::Killed),
            Ok(length) => {
                output.write_with_holes(&buffer[..length], segment.position + done)?;
                done += length as u64;
            }
            // A page can be unreadable, such as one beyond the end of a mapped file.
            Err(_) => done += page_size(),
        }
    }
    Ok(())
}

/// The core file, and the limits that hold while it is written.
struct Output {
    file: File,
    written_bytes: u64,
    max_bytes: u64,
    /// Half of the disk space that was free, so that the test and its bundle still have room.
    disk_share: u64,
    deadline: Deadline,
}

impl Output {
    fn create(settings: CoreSettings) -> io::Result<Self> {
        let file = create_unnamed((settings.directory)())?;
        let disk = rustix::fs::fstatvfs(&file)?;
        Ok(Self {
            file,
            written_bytes: 0,
            max_bytes: settings.max_bytes,
            disk_share: disk.f_bavail.saturating_mul(disk.f_frsize) / 2,
            deadline: Deadline::after(CORE_WRITE_TIMEOUT),
        })
    }

    /// Like [`write`](Self::write), but skips the blocks that have only zeroes.
    fn write_with_holes(&mut self, bytes: &[u8], position: u64) -> Result<(), CoreError> {
        let mut data_start = 0;
        for (index, block) in bytes.chunks(ZERO_BLOCK.len()).enumerate() {
            if block == ZERO_BLOCK {
                let block_start = index * ZERO_BLOCK.len();
                let data = &bytes[data_start..block_start];
                self.write(data, position + data_start as u64)?;
                data_start = block_start + block.len();
            }
        }
        self.write(&bytes[data_start..], position + data_start as u64)
    }

    fn write(&mut self, bytes: &[u8], position: u64) -> Result<(), CoreError> {
        self.written_bytes += bytes.len() as u64;
        if self.written_bytes > self.max_bytes {
            return Err(CoreError::OverLimit(self.max_bytes));
        }
        if self.written_bytes > self.disk_share {
            return Err(CoreError::DiskFull(self.disk_share));
        }

        self.file
            .write_all_at(bytes, position)
            .map_err(CoreError::Unwritable)
    }
}

/// Creates a file that disappears when it is closed. With `O_TMPFILE`, a bundle can later give it a
/// name without copying it.
///
/// Proof of ownership: the name that this function removes is one that it has just created.
fn create_unnamed(directory: &Path) -> io::Result<File> {
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    let usual_mode = Mode::from_raw_mode(0o666);
    if let Ok(descriptor) = rustix::fs::open(directory, flags, usual_mode) {
        return Ok(descriptor.into());
    }

    // Some file systems lack `O_TMPFILE`. No other user may open the file while it has a name.
    let path = directory.join(random_name("peer-core"));
    let flags = OFlags::CREATE | OFlags::EXCL | OFlags::RDWR | OFlags::CLOEXEC;
    let descriptor = rustix::fs::open(&path, flags, Mode::RUSR | Mode::WUSR)?;
    fs::remove_file(path)?;
    Ok(descriptor.into())
}
