//! An executable or a shared library that a debugger needs beside a core file.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use object::elf::{self, FileHeader64};
use object::read::elf::FileHeader;
use object::{NativeEndian, ReadCache};
use peer_base::util::mutex::Mutex;

/// The binaries that are open. Many crashes name the same ones, and share their descriptors.
static OPEN_BINARIES: Mutex<Vec<Weak<Binary>>> = Mutex::new(Vec::new());

/// An ELF file, opened at the time of a crash. It stays readable if the test removes or renames it.
#[derive(Debug)]
pub struct Binary {
    file: File,
    version: FileVersion,
    /// The name by which programs ask for a library, such as `libz.so.1`.
    pub soname: Option<String>,
}

/// Identifies the content of a file.
#[derive(Debug, PartialEq, Eq)]
struct FileVersion {
    device: u64,
    inode: u64,
    length: u64,
    modified: Option<SystemTime>,
}

impl FileVersion {
    fn new(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            length: metadata.len(),
            modified: metadata.modified().ok(),
        }
    }
}

impl Binary {
    /// Fails with `InvalidData` unless `path` is an ELF file.
    pub(super) fn open(path: &Path) -> io::Result<Arc<Self>> {
        // A process may map a device, and opening a device can have effects.
        if !path.metadata()?.is_file() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let file = File::options()
            .read(true)
            .custom_flags(libc::O_NONBLOCK)
            .open(path)?;
        let version = FileVersion::new(&file.metadata()?);

        let mut open_binaries = OPEN_BINARIES.lock();
        open_binaries.retain(|binary| binary.strong_count() > 0);
        let mut known = open_binaries.iter().filter_map(Weak::upgrade);
        if let Some(binary) = known.find(|binary| binary.version == version) {
            return Ok(binary);
        }

        let data = ReadCache::new(file);
        let header = FileHeader64::<NativeEndian>::parse(&data)
            .map_err(|_| io::Error::from(io::ErrorKind::InvalidData))?;
        let soname = read_soname(header, &data);

        let binary = Arc::new(Self {
            file: data.into_inner(),
            version,
            soname,
        });
        open_binaries.push(Arc::downgrade(&binary));
        Ok(binary)
    }

    /// Returns the file, unless it has been overwritten since the crash.
    pub fn unchanged_file(&self) -> Option<&File> {
        let current = FileVersion::new(&self.file.metadata().ok()?);
        (current == self.version).then_some(&self.file)
    }
}

fn read_soname(header: &FileHeader64<NativeEndian>, data: &ReadCache<File>) -> Option<String> {
    let sections = header.sections(NativeEndian, data).ok()?;
    let table = sections.dynamic_table(NativeEndian, data).ok()?;
    let entry = table.iter().find(|entry| entry.tag == elf::DT_SONAME)?;
    let name = table.string(entry).ok()?;
    Some(String::from_utf8_lossy(name).into_owned())
}
