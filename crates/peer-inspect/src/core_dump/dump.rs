//! An open core file, with the executable and the libraries that it names.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use object::ReadCache;
use peer_base::text::sizes::format_bytes;

use super::binary::Binary;
use super::contents::CoreContents;

/// A core file. It needs no name, so it leaves nothing behind when it is dropped.
#[derive(Debug)]
pub struct CoreDump {
    /// Several threads may read it, so use positioned reads.
    pub file: File,
    /// What its headers and notes say.
    pub contents: CoreContents,
    /// `None` if the executable could not be opened.
    pub executable: Option<Arc<Binary>>,
    /// The libraries, each with its path at the crash. A library that could not be opened is `None`.
    pub libraries: Vec<(PathBuf, Option<Arc<Binary>>)>,
}

/// The frame in which the user's code has crashed, as a debugger can find it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CrashingFrame {
    /// The current instruction of the frame, or the last byte of its call.
    pub address: u64,
    /// How many functions are inlined into it at that address.
    pub inlined_calls: usize,
}

/// Why no core file was written for a crashing process.
#[derive(Debug)]
pub enum CoreError {
    /// The file would take more than this many bytes, which is the limit for core files.
    OverLimit(u64),
    /// The file would take more than this many bytes, which is half of the free disk space.
    DiskFull(u64),
    /// The file would be longer than `ulimit -f` allows.
    TooLong,
    /// An ELF file cannot list all mappings of the process.
    TooManyMappings,
    /// The process was killed meanwhile.
    Killed,
    /// Writing took too long.
    TimedOut,
    /// The kernel refuses access to the process.
    Unreadable(io::Error),
    /// The file cannot be created or written.
    Unwritable(io::Error),
}

impl CoreDump {
    /// Reads the headers and the notes of a file. Returns `None` unless it is a core file.
    pub fn read_contents(file: &File) -> Option<CoreContents> {
        CoreContents::parse(&ReadCache::new(file))
    }

    /// Opens the binaries that the core file of an ended process names.
    pub fn new(file: File, contents: CoreContents) -> Self {
        let executable = contents.executable_path().map(PathBuf::from);
        Self::with_binaries(file, contents, executable.as_deref(), Path::new("/"))
    }

    /// Like [`new`](Self::new), for a process whose root directory is `root`.
    pub(super) fn with_binaries(
        file: File,
        contents: CoreContents,
        executable: Option<&Path>,
        root: &Path,
    ) -> Self {
        let mut libraries = Vec::new();
        for path in contents.library_paths() {
            // The paths of a process that has only changed its root are relative to our root.
            let opened = Binary::open(&root.join(path.trim_start_matches('/')))
                .or_else(|_| Binary::open(path.as_ref()));
            match opened {
                // Executable memory need not be a library. It may be that of a JIT compiler.
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {}
                opened => libraries.push((path.into(), opened.ok())),
            }
        }

        Self {
            file,
            executable: executable.and_then(|path| Binary::open(path).ok()),
            libraries,
            contents,
        }
    }
}

impl fmt::Display for CoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OverLimit(bytes) => write!(
                f,
                "it would exceed the limit of {}; raise PEER_DUMP_CORES_LIMIT",
                format_bytes(*bytes)
            ),
            Self::DiskFull(bytes) => write!(
                f,
                "it would take more than {}, which is half of the free disk space",
                format_bytes(*bytes)
            ),
            Self::TooLong => f.write_str("it would be longer than `ulimit -f` allows"),
            Self::TooManyMappings => f.write_str("the process has too many memory mappings"),
            Self::Killed => f.write_str("the process was killed while it was being written"),
            Self::TimedOut => f.write_str("writing it took too long"),
            Self::Unreadable(error) => write!(f, "cannot read the process's memory: {error}"),
            Self::Unwritable(error) => write!(f, "cannot write it: {error}"),
        }
    }
}

impl std::error::Error for CoreError {}
