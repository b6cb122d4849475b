//! Encodes the beginning of a core file: the ELF header, the program headers and the notes.

use object::elf::{self, FileHeader64, NoteHeader64, NoteType, ProgramHeader64};
use object::{NativeEndian, U16, U32, U64, bytes_of};

use crate::core_dump::contents::{
    INFO_PID, INFO_SESSION, MappedFile, STATUS_REGISTERS, STATUS_SIGNAL, STATUS_TID, Segment,
};
use crate::core_dump::dump::CoreError;
use crate::os::ThreadState;

// The layout of `struct elf_prpsinfo`. Both texts end with a NUL byte.
const INFO_NAME: usize = 40;
const INFO_COMMAND: usize = 56;
const INFO_BYTES: usize = 136;

const NOTE_ALIGNMENT: usize = 4;
const FILE_HEADER_BYTES: usize = size_of::<FileHeader64<NativeEndian>>();
const PROGRAM_HEADER_BYTES: usize = size_of::<ProgramHeader64<NativeEndian>>();

const MACHINE: elf::Machine = if cfg!(target_arch = "x86_64") {
    elf::EM_X86_64
} else {
    elf::EM_AARCH64
};

/// What the notes of a core file say.
pub(super) struct ProcessNotes<'a> {
    pub(super) pid: u32,
    pub(super) session: u32,
    pub(super) signal: i32,
    pub(super) name: &'a str,
    pub(super) command_line: &'a [u8],
    pub(super) auxiliary_vector: &'a [u8],
    /// The threads, beginning with the one that has crashed.
    pub(super) threads: &'a [ThreadState],
    pub(super) mapped_files: &'a [MappedFile],
    pub(super) page_size: u64,
}

/// Returns the beginning of the file, and sets the positions of `segments`, which follow it.
pub(super) fn encode(
    process: &ProcessNotes<'_>,
    segments: &mut [Segment],
) -> Result<Vec<u8>, CoreError> {
    let header_count = u16::try_from(1 + segments.len())
        .ok()
        .filter(|count| *count < elf::PN_XNUM)
        .ok_or(CoreError::TooManyMappings)?;
    let notes = encode_notes(process);
    let notes_position = FILE_HEADER_BYTES + usize::from(header_count) * PROGRAM_HEADER_BYTES;

    let mut bytes = bytes_of(&file_header(header_count)).to_vec();
    bytes.extend(bytes_of(&notes_header(notes_position, notes.len())));

    let notes_end = (notes_position + notes.len()) as u64;
    let mut position = notes_end.next_multiple_of(process.page_size);
    for segment in segments {
        segment.position = position;
        position += segment.stored_bytes;
        bytes.extend(bytes_of(&load_header(segment, process.page_size)));
    }

    bytes.extend(notes);
    Ok(bytes)
}

fn file_header(header_count: u16) -> FileHeader64<NativeEndian> {
    let data = if cfg!(target_endian = "little") {
        elf::ELFDATA2LSB
    } else {
        elf::ELFDATA2MSB
    };
    FileHeader64 {
        e_ident: elf::Ident {
            magic: elf::ELFMAG,
            class: elf::ELFCLASS64,
            data,
            version: elf::EV_CURRENT,
            os_abi: elf::ELFOSABI_NONE,
            abi_version: 0,
            padding: [0; 7],
        },
        e_type: U16::new(NativeEndian, elf::ET_CORE),
        e_machine: U16::new(NativeEndian, MACHINE),
        e_version: U32::new(NativeEndian, elf::EV_CURRENT.0.into()),
        e_entry: U64::default(),
        e_phoff: U64::new(NativeEndian, FILE_HEADER_BYTES as u64),
        e_shoff: U64::default(),
        e_flags: U32::default(),
        e_ehsize: U16::new(NativeEndian, FILE_HEADER_BYTES as u16),
        e_phentsize: U16::new(NativeEndian, PROGRAM_HEADER_BYTES as u16),
        e_phnum: U16::new(NativeEndian, header_count),
        e_shentsize: U16::default(),
        e_shnum: U16::default(),
        e_shstrndx: U16::default(),
    }
}

fn notes_header(position: usize, length: usize) -> ProgramHeader64<NativeEndian> {
    ProgramHeader64 {
        p_type: U32::new(NativeEndian, elf::PT_NOTE),
        p_flags: U32::default(),
        p_offset: U64::new(NativeEndian, position as u64),
        p_vaddr: U64::default(),
        p_paddr: U64::default(),
        p_filesz: U64::new(NativeEndian, length as u64),
        p_memsz: U64::default(),
        p_align: U64::new(NativeEndian, NOTE_ALIGNMENT as u64),
    }
}

fn load_header(segment: &Segment, page_size: u64) -> ProgramHeader64<NativeEndian> {
    let addresses = &segment.addresses;
    ProgramHeader64 {
        p_type: U32::new(NativeEndian, elf::PT_LOAD),
        p_flags: U32::new(NativeEndian, segment.flags),
        p_offset: U64::new(NativeEndian, segment.position),
        p_vaddr: U64::new(NativeEndian, addresses.start),
        p_paddr: U64::default(),
        p_filesz: U64::new(NativeEndian, segment.stored_bytes),
        p_memsz: U64::new(NativeEndian, addresses.end - addresses.start),
        p_align: U64::new(NativeEndian, page_size),
    }
}

fn encode_notes(process: &ProcessNotes<'_>) -> Vec<u8> {
    let mut notes = Vec::new();
    add_note(&mut notes, elf::NT_PRPSINFO, &encode_info(process));
    add_note(&mut notes, elf::NT_AUXV, process.auxiliary_vector);
    add_note(&mut notes, elf::NT_FILE, &encode_mapped_files(process));

    for thread in process.threads {
        let status = encode_status(thread, process.signal);
        add_note(&mut notes, elf::NT_PRSTATUS, &status);
        // A further note belongs to the thread whose status precedes it.
        if let Some(registers) = &thread.floating_point {
            add_note(&mut notes, elf::NT_PRFPREG, registers);
        }
    }
    notes
}

fn add_note(notes: &mut Vec<u8>, note_type: NoteType, content: &[u8]) {
    let name = [elf::ELF_NOTE_CORE, b"\0"].concat();
    notes.extend(bytes_of(&NoteHeader64 {
        n_namesz: U32::new(NativeEndian, name.len() as u32),
        n_descsz: U32::new(NativeEndian, content.len() as u32),
        n_type: U32::new(NativeEndian, note_type),
    }));

    for part in [&name, content] {
        notes.extend(part);
        notes.resize(notes.len().next_multiple_of(NOTE_ALIGNMENT), 0);
    }
}

/// Encodes a `struct elf_prpsinfo`, with zeroes in the fields that debuggers do not use.
fn encode_info(process: &ProcessNotes<'_>) -> Vec<u8> {
    let mut info = vec![0; INFO_BYTES];
    put(&mut info[INFO_PID..], &process.pid.to_ne_bytes());
    put(&mut info[INFO_SESSION..], &process.session.to_ne_bytes());
    put(
        &mut info[INFO_NAME..INFO_COMMAND - 1],
        process.name.as_bytes(),
    );
    put(
        &mut info[INFO_COMMAND..INFO_BYTES - 1],
        process.command_line,
    );
    info
}

/// Encodes a `struct elf_prstatus`, with zeroes in the fields that debuggers do not use.
fn encode_status(thread: &ThreadState, signal: i32) -> Vec<u8> {
    let mut status = vec![0; STATUS_REGISTERS];
    put(&mut status, &signal.to_ne_bytes());
    put(&mut status[STATUS_SIGNAL..], &(signal as i16).to_ne_bytes());
    put(&mut status[STATUS_TID..], &thread.tid.to_ne_bytes());
    status.extend(thread.general.to_bytes());

    // The field `pr_fpvalid`, and the padding of the struct.
    status.extend(u32::from(thread.floating_point.is_some()).to_ne_bytes());
    status.extend([0; 4]);
    status
}

fn encode_mapped_files(process: &ProcessNotes<'_>) -> Vec<u8> {
    let files = process.mapped_files;
    let mut words = vec![files.len() as u64, process.page_size];
    for file in files {
        let first_page = file.offset / process.page_size;
        words.extend([file.addresses.start, file.addresses.end, first_page]);
    }

    let mut note: Vec<u8> = words.into_iter().flat_map(u64::to_ne_bytes).collect();
    for file in files {
        note.extend(file.path.as_bytes());
        note.push(0);
    }
    note
}

/// Copies as much of `value` as fits to the beginning of `field`.
fn put(field: &mut [u8], value: &[u8]) {
    let length = value.len().min(field.len());
    field[..length].copy_from_slice(&value[..length]);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core_dump::contents::CoreContents;
    use crate::os::crash_notice::FrameRegisters;

    const PAGE: u64 = 0x1000;

    fn segment(start: u64, flags: elf::ProgramFlags) -> Segment {
        Segment {
            addresses: start..start + 2 * PAGE,
            flags,
            position: 0,
            stored_bytes: PAGE,
        }
    }

    fn mapped(start: u64, path: &str) -> MappedFile {
        MappedFile {
            addresses: start..start + 2 * PAGE,
            offset: 3 * PAGE,
            path: path.to_owned(),
        }
    }

    fn notes<'a>(threads: &'a [ThreadState], files: &'a [MappedFile]) -> ProcessNotes<'a> {
        /// `AT_PHDR` is 0x20040.
        const AUXILIARY_VECTOR: &[u8] = b"\x03\0\0\0\0\0\0\0\x40\0\x02\0\0\0\0\0";
        ProcessNotes {
            pid: 70,
            session: 60,
            signal: libc::SIGSEGV,
            name: "a name that is too long for its field",
            command_line: &[b'x'; 200],
            auxiliary_vector: AUXILIARY_VECTOR,
            threads,
            mapped_files: files,
            page_size: PAGE,
        }
    }

    #[test]
    fn the_reader_finds_what_was_encoded() {
        let threads = [72, 70].map(|tid| ThreadState::with_frame(tid, FrameRegisters::default()));
        let files = [
            mapped(0x10000, "/lib/libc.so.6"),
            mapped(0x20000, "/opt/my kv"),
            mapped(0x30000, "/data/kv.db"),
        ];
        let mut segments = [
            segment(0x10000, elf::PF_X),
            segment(0x20000, elf::PF_X),
            segment(0x30000, elf::PF_R),
        ];

        let bytes = encode(&notes(&threads, &files), &mut segments).unwrap();
        let contents = CoreContents::from_bytes(&bytes).unwrap();
        assert_eq!(contents.pid, 70);
        assert_eq!(contents.session, 60);
        assert_eq!(contents.signal, libc::SIGSEGV);
        assert_eq!(contents.threads[0].tid, 72);
        assert_eq!(contents.segments, segments);
        assert_eq!(contents.mapped_files, files);
        assert_eq!(contents.executable_path(), Some("/opt/my kv"));
        assert_eq!(contents.library_paths(), ["/lib/libc.so.6"]);
        assert_eq!(contents.expected_length(), 4 * PAGE);
    }

    #[test]
    fn more_segments_than_the_header_can_count_are_refused() {
        let mut segments = vec![segment(0, elf::PF_R); usize::from(elf::PN_XNUM) - 1];
        let result = encode(&notes(&[], &[]), &mut segments);
        assert!(matches!(result, Err(CoreError::TooManyMappings)));
    }
}
