//! Reads the headers and the notes of a 64-bit core file. `fs/binfmt_elf.c` of Linux defines them.

use std::ops::Range;

use object::elf::{self, FileHeader64, ProgramHeader64};
use object::read::elf::{FileHeader, ProgramHeader};
use object::{NativeEndian, ReadRef};

/// The size above which the notes of a file are not read. Each thread needs about 12 KiB.
const MAX_NOTES_BYTES: u64 = 256 << 20;

// The byte offsets in `struct elf_prstatus`, which describes a thread.
pub(super) const STATUS_SIGNAL: usize = 12;
pub(super) const STATUS_TID: usize = 32;
pub(super) const STATUS_REGISTERS: usize = 112;

// The byte offsets in `struct elf_prpsinfo`, which describes the process.
pub(super) const INFO_PID: usize = 24;
pub(super) const INFO_SESSION: usize = 36;

/// The entry of the auxiliary vector that has the address of the executable's program headers.
const AT_PHDR: u64 = 3;

const WORD_BYTES: usize = size_of::<u64>();

/// What a core file says about its process.
#[derive(Debug, Default)]
pub struct CoreContents {
    /// The process id, in the pid namespace of the process.
    pub pid: u32,
    /// The id of the process's session.
    pub session: u32,
    /// The signal of the crash.
    pub signal: i32,
    /// The threads, beginning with the one that has crashed.
    pub(crate) threads: Vec<CoreThread>,
    pub(crate) segments: Vec<Segment>,
    pub(crate) mapped_files: Vec<MappedFile>,
    /// An address at which the executable is mapped.
    executable_address: u64,
}

#[derive(Debug)]
#[cfg_attr(not(stacks), allow(dead_code, reason = "only unwinding needs them"))]
pub(crate) struct CoreThread {
    pub(crate) tid: u32,
    /// Begins with the general registers.
    pub(crate) registers: Vec<u8>,
}

/// A range of the process's memory. The core file has only its first `stored_bytes` bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Segment {
    pub(crate) addresses: Range<u64>,
    pub(crate) flags: elf::ProgramFlags,
    /// The position of the stored bytes in the core file.
    pub(crate) position: u64,
    pub(crate) stored_bytes: u64,
}

/// A range of the process's memory at which a file is mapped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MappedFile {
    pub(crate) addresses: Range<u64>,
    /// The position of the range in the mapped file.
    pub(crate) offset: u64,
    pub(crate) path: String,
}

impl CoreContents {
    /// Returns `None` unless `bytes` begin with the headers and the notes of a core file.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::parse(bytes)
    }

    pub(super) fn parse<'a>(data: impl ReadRef<'a>) -> Option<Self> {
        let header = FileHeader64::<NativeEndian>::parse(data).ok()?;
        if header.e_type(NativeEndian) != elf::ET_CORE {
            return None;
        }

        let mut contents = Self::default();
        for program_header in header.program_headers(NativeEndian, data).ok()? {
            match program_header.p_type(NativeEndian) {
                elf::PT_LOAD => contents.segments.push(Segment::parse(program_header)?),
                elf::PT_NOTE => contents.add_notes(program_header, data)?,
                _ => {}
            }
        }
        (!contents.threads.is_empty()).then_some(contents)
    }

    fn add_notes<'a>(
        &mut self,
        program_header: &ProgramHeader64<NativeEndian>,
        data: impl ReadRef<'a>,
    ) -> Option<()> {
        if program_header.p_filesz(NativeEndian) > MAX_NOTES_BYTES {
            return None;
        }

        for note in program_header.notes(NativeEndian, data).ok()?? {
            let note = note.ok()?;
            if note.name() != elf::ELF_NOTE_CORE {
                continue;
            }

            let bytes = note.desc();
            match note.n_type(NativeEndian) {
                elf::NT_PRSTATUS => self.add_thread(bytes)?,
                elf::NT_PRPSINFO => {
                    self.pid = u32::from_ne_bytes(field(bytes, INFO_PID)?);
                    self.session = u32::from_ne_bytes(field(bytes, INFO_SESSION)?);
                }
                elf::NT_AUXV => self.executable_address = auxiliary_value(bytes, AT_PHDR)?,
                elf::NT_FILE => self.mapped_files = parse_mapped_files(bytes)?,
                _ => {}
            }
        }
        Some(())
    }

    fn add_thread(&mut self, status: &[u8]) -> Option<()> {
        if self.threads.is_empty() {
            self.signal = i16::from_ne_bytes(field(status, STATUS_SIGNAL)?).into();
        }
        self.threads.push(CoreThread {
            tid: u32::from_ne_bytes(field(status, STATUS_TID)?),
            registers: status.get(STATUS_REGISTERS..)?.to_vec(),
        });
        Some(())
    }

    /// The path of the program that the process ran at its crash. Behind a prefix such as `prlimit`,
    /// that is not the program that was spawned.
    pub fn executable_path(&self) -> Option<&str> {
        self.mapped_files
            .iter()
            .find(|file| file.addresses.contains(&self.executable_address))
            .map(|file| file.path.as_str())
    }

    /// The paths of the other files from which the process could execute code, each once.
    pub fn library_paths(&self) -> Vec<&str> {
        let executable = self.executable_path();
        let code_segments: Vec<&Segment> = self
            .segments
            .iter()
            .filter(|segment| segment.flags.contains(elf::PF_X))
            .collect();

        let mut paths = Vec::new();
        for file in &self.mapped_files {
            let path = file.path.as_str();
            let is_code = code_segments
                .iter()
                .any(|segment| segment.addresses.start == file.addresses.start);
            if is_code && executable != Some(path) && !paths.contains(&path) {
                paths.push(path);
            }
        }
        paths
    }

    /// The length of the complete core file.
    pub fn expected_length(&self) -> u64 {
        self.segments
            .iter()
            .filter(|segment| segment.stored_bytes > 0)
            .map(|segment| segment.position + segment.stored_bytes)
            .max()
            .unwrap_or_default()
    }
}

impl Segment {
    /// Returns `None` if the end of the segment overflows, in the memory or in the file.
    fn parse(header: &ProgramHeader64<NativeEndian>) -> Option<Self> {
        let start = header.p_vaddr(NativeEndian);
        let size = header.p_memsz(NativeEndian);
        let (position, stored_bytes) = header.file_range(NativeEndian);
        position.checked_add(stored_bytes)?;

        Some(Self {
            addresses: start..start.checked_add(size)?,
            flags: header.p_flags(NativeEndian),
            position,
            stored_bytes: stored_bytes.min(size),
        })
    }
}

/// Parses the note `NT_FILE`. It has the number of mappings and the page size, then three words for
/// each mapping, and then their NUL-terminated paths.
fn parse_mapped_files(note: &[u8]) -> Option<Vec<MappedFile>> {
    const ROW_BYTES: usize = 3 * WORD_BYTES;

    let count = usize::try_from(word(note, 0)?).ok()?;
    let page_size = word(note, 1)?;
    let (rows, paths) = note
        .get(2 * WORD_BYTES..)?
        .split_at_checked(count.checked_mul(ROW_BYTES)?)?;

    let mut files = Vec::new();
    for (row, path) in rows.chunks(ROW_BYTES).zip(paths.split(|byte| *byte == 0)) {
        files.push(MappedFile {
            addresses: word(row, 0)?..word(row, 1)?,
            offset: word(row, 2)?.checked_mul(page_size)?,
            path: String::from_utf8_lossy(path).into_owned(),
        });
    }
    Some(files)
}

/// Looks up an entry of an auxiliary vector, which consists of pairs of words.
fn auxiliary_value(vector: &[u8], key: u64) -> Option<u64> {
    let entry = vector
        .chunks(2 * WORD_BYTES)
        .find(|entry| word(entry, 0) == Some(key))?;
    word(entry, 1)
}

fn word(bytes: &[u8], index: usize) -> Option<u64> {
    field(bytes, index * WORD_BYTES).map(u64::from_ne_bytes)
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..)?.first_chunk().copied()
}
