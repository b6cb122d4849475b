//! The executables and shared libraries that contain the code of stack frames.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::sync::OnceLock;

use object::{Object, ObjectSegment, SegmentFlags};
use peer_base::diag::libraries::hyper;
use peer_base::diag::stack_frame::StackFrame;
use peer_base::util::mutex::Mutex;

use super::code::names::{Lines, Names};
use super::code::sections::{MappedElf, section};
use super::code::symbols::Symbols;
use super::code::units::Units;
use super::sample::Sample;
use super::tasks::TaskTypes;
use crate::os::{self, ProcDir, procfs};

/// An executable or a shared library. It stays mapped and parsed until this process exits, because
/// most failures in a run need the same files.
pub(super) struct Module {
    object: MappedElf,
    symbols: OnceLock<Symbols>,
    units: OnceLock<Units>,
    names: OnceLock<Mutex<Names>>,
    tasks: OnceLock<Mutex<TaskTypes>>,
    has_hyper: OnceLock<bool>,
}

/// Identifies a file by device, inode, size and modification time. The inode is not enough, because
/// a test may overwrite the file with another build.
type FileId = (u64, u64, u64, Option<std::time::SystemTime>);

static MODULES: Mutex<Vec<(FileId, &'static Module)>> = Mutex::new(Vec::new());

impl Module {
    pub(super) fn of(file: &File) -> Option<&'static Self> {
        let metadata = file.metadata().ok()?;
        let (mut modules, id) = (
            MODULES.lock(),
            (
                metadata.dev(),
                metadata.ino(),
                metadata.len(),
                metadata.modified().ok(),
            ),
        );
        if let Some((_, module)) = modules.iter().find(|(known, _)| *known == id) {
            return Some(module);
        }
        let object = &*Box::leak(Box::new(
            object::File::parse(os::map_file(file).ok()?).ok()?,
        ));
        let (symbols, units, names, tasks, has_hyper) = Default::default();
        let module = &*Box::leak(Box::new(Self {
            object,
            symbols,
            units,
            names,
            tasks,
            has_hyper,
        }));
        modules.push((id, module));
        Some(module)
    }

    /// The address and the content of a section.
    pub(super) fn section(&self, name: &str) -> Option<(Range<u64>, &'static [u8])> {
        section(self.object, name)
    }

    /// Returns the frames for an address in the file: first the inlined functions, then the
    /// function that contains them.
    pub(super) fn frames(&'static self, address: u64, lines: Lines) -> Vec<StackFrame> {
        self.names().lock().frames(address, lines)
    }

    /// Returns the machine code from the start of a function to this address in it.
    pub(super) fn code_before(&self, address: u64) -> Option<&'static [u8]> {
        let ((text, code), (start, _)) =
            (self.section(".text")?, self.symbols().containing(address)?);
        code.get(start.checked_sub(text.start)? as usize..address.checked_sub(text.start)? as usize)
    }

    pub(super) fn symbols(&self) -> &Symbols {
        self.symbols.get_or_init(|| Symbols::of(self.object))
    }

    fn units(&self) -> &Units {
        self.units.get_or_init(|| Units::of(self.object))
    }

    fn names(&'static self) -> &'static Mutex<Names> {
        self.names
            .get_or_init(|| Mutex::new(Names::of(self.object, self.symbols(), self.units())))
    }

    /// Returns the directory in which the module's `main` was compiled, or an empty string if it is
    /// unknown.
    pub(super) fn root(&'static self) -> &'static str {
        self.names().lock().root.unwrap_or_default()
    }

    pub(super) fn tasks(&'static self) -> &'static Mutex<TaskTypes> {
        self.tasks
            .get_or_init(|| Mutex::new(TaskTypes::of(self.symbols(), self.units(), self.root())))
    }

    /// Returns whether the module is a Rust program without line tables. If `closely` is set, also
    /// returns true for a Rust program that has line tables, but none for `main`.
    pub(super) fn lacks_lines(&'static self, closely: bool) -> bool {
        self.is_rust()
            && (self.object.section_by_name(".debug_line").is_none()
                || closely && self.names().lock().root.is_none())
    }

    pub(super) fn is_rust(&self) -> bool {
        self.section(".comment")
            .is_some_and(|(_, text)| String::from_utf8_lossy(text).contains("rustc"))
    }

    pub(super) fn has_hyper(&self) -> bool {
        let is_of_connection = |path: &[u8]| {
            hyper::CONNECTION_MODULES
                .iter()
                .any(|it| path.starts_with(it.as_bytes()))
        };
        *self.has_hyper.get_or_init(|| {
            self.symbols()
                .paths(Some(hyper::CRATE))
                .any(|(_, path)| is_of_connection(path))
        })
    }
}

/// Returns the executable of a sampled process, and its address range in that process. The range
/// starts at the load base.
pub(super) fn executable(sample: &Sample) -> Option<(&'static Module, Range<u64>)> {
    let mapping = code(&sample.maps).find(|mapping| mapping.path == sample.executable.0)?;
    let module = mapping.module(sample)?;
    let size = module
        .object
        .segments()
        .map(|segment| segment.address().saturating_add(segment.size()))
        .max()?;
    let base = mapping.base(module)?;
    Some((module, base..base.checked_add(size)?))
}

/// An executable segment of a file, as mapped into a process.
pub(super) struct Mapping<'a> {
    pub(super) start: u64,
    pub(super) end: u64,
    offset: u64,
    pub(super) path: &'a str,
}

/// Parses the executable mappings from the text of `/proc/PID/maps`.
pub(super) fn code(maps: &str) -> impl Iterator<Item = Mapping<'_>> {
    let code = procfs::mappings(maps).filter(|it| it.permissions == "r-xp");
    code.filter_map(|it| {
        Some(Mapping {
            start: it.start,
            end: it.end,
            offset: it.offset()?,
            path: it.path()?,
        })
    })
}

impl Mapping<'_> {
    /// Returns the module for this mapping of the sampled process.
    pub(super) fn module(&self, sample: &Sample) -> Option<&'static Module> {
        let (path, executable) = &sample.executable;
        if path == self.path {
            return Module::of(executable);
        }
        let library = if sample.is_here {
            self.path.to_owned()
        } else {
            self.same_here()?
        };
        Module::of(&File::open(library).ok()?)
    }

    /// For a mapping on another host, finds the library in this process that is most likely the
    /// same. The two must have the same file name and code size.
    fn same_here(&self) -> Option<String> {
        let maps = ProcDir::Own.maps().ok()?;
        let shape = |mapping: &Mapping<'_>| {
            let name = mapping.path.rsplit('/').next().map(str::to_owned);
            (name, mapping.offset, mapping.end - mapping.start)
        };
        code(&maps)
            .find(|own| shape(own) == shape(self))
            .map(|own| own.path.to_owned())
    }

    /// Returns the load base: the address in the process that corresponds to address 0 of the file.
    pub(super) fn base(&self, module: &Module) -> Option<u64> {
        // Consider only the executable segment, because another segment may share a page of the
        // file with it.
        let is_code = |flags| matches!(flags, SegmentFlags::Elf { p_flags } if p_flags & object::elf::PF_X != 0);
        module
            .object
            .segments()
            .filter(|segment| is_code(segment.flags()))
            .find_map(|segment| {
                let (offset, size) = segment.file_range();
                let is_mapped =
                    offset < self.offset + (self.end - self.start) && self.offset < offset + size;
                // Subtract the segment's address in the file from its address in the process. The
                // segment may start inside the mapping.
                is_mapped.then(|| {
                    self.start
                        .wrapping_add(offset)
                        .wrapping_sub(self.offset)
                        .wrapping_sub(segment.address())
                })
            })
    }
}
