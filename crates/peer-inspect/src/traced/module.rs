//! The executables and shared libraries that contain the code of stack frames.

use std::fs::{File, Metadata};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::sync::OnceLock;
use std::time::SystemTime;

use object::{Object, ObjectSegment, SegmentFlags};
use peer_base::diag::libraries::hyper;
use peer_base::diag::stack_frame::StackFrame;
use peer_base::util::mutex::Mutex;

use super::code::names::{FrameNames, LineScope};
use super::code::sections::{MappedElf, Section};
use super::code::symbols::Symbols;
use super::code::units::Units;
use super::sample::Sample;
use super::tasks::TaskTypes;
use crate::os::{self, ProcDir, procfs};

/// An executable or a shared library. It stays mapped and parsed until this process exits, because
/// most failures in a run need the same files. Each part is parsed on first use.
pub(super) struct Module {
    object: MappedElf,
    symbols: OnceLock<Symbols>,
    units: OnceLock<Units>,
    frame_names: OnceLock<Mutex<FrameNames>>,
    task_types: OnceLock<Mutex<TaskTypes>>,
    has_hyper: OnceLock<bool>,
}

/// Identifies the content of a file. The inode is not enough, because a test may overwrite the file
/// with another build.
#[derive(PartialEq, Eq)]
struct FileId {
    device: u64,
    inode: u64,
    size: u64,
    modified: Option<SystemTime>,
}

impl FileId {
    fn new(metadata: &Metadata) -> Self {
        Self {
            device: metadata.dev(),
            inode: metadata.ino(),
            size: metadata.len(),
            modified: metadata.modified().ok(),
        }
    }
}

/// Which line tables a module must have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LineCheck {
    /// Any line tables will do. This check is cheap.
    Any,
    /// They must cover `main`. This check parses debug information.
    OfMain,
}

static LOADED_MODULES: Mutex<Vec<(FileId, &'static Module)>> = Mutex::new(Vec::new());

impl Module {
    /// Returns the module in a file, and maps the file if that has not happened yet.
    pub(super) fn load(file: &File) -> Option<&'static Self> {
        let id = FileId::new(&file.metadata().ok()?);
        let mut modules = LOADED_MODULES.lock();
        if let Some((_, module)) = modules.iter().find(|(known_id, _)| *known_id == id) {
            return Some(module);
        }

        let bytes = os::map_file(file).ok()?;
        let object = object::File::parse(bytes).ok()?;
        let module: &'static Self = Box::leak(Box::new(Self {
            object: Box::leak(Box::new(object)),
            symbols: OnceLock::new(),
            units: OnceLock::new(),
            frame_names: OnceLock::new(),
            task_types: OnceLock::new(),
            has_hyper: OnceLock::new(),
        }));
        modules.push((id, module));
        Some(module)
    }

    pub(super) fn section(&self, name: &str) -> Option<Section> {
        Section::read(self.object, name)
    }

    /// Returns the frames for an address in the file: first the inlined functions, then the
    /// function that contains them.
    pub(super) fn frames_at(&'static self, address: u64, scope: LineScope) -> Vec<StackFrame> {
        self.frame_names().lock().frames_at(address, scope)
    }

    /// Returns the machine code from the start of a function to this address in it.
    pub(super) fn code_before(&self, address: u64) -> Option<&'static [u8]> {
        let text = self.section(".text")?;
        let function = self.symbols().function_at(address)?;

        let start = function.start.checked_sub(text.addresses.start)?;
        let end = address.checked_sub(text.addresses.start)?;
        text.data.get(start as usize..end as usize)
    }

    pub(super) fn symbols(&self) -> &Symbols {
        self.symbols.get_or_init(|| Symbols::read(self.object))
    }

    fn units(&self) -> &Units {
        self.units.get_or_init(|| Units::read(self.object))
    }

    fn frame_names(&'static self) -> &'static Mutex<FrameNames> {
        self.frame_names
            .get_or_init(|| Mutex::new(FrameNames::new(self.object, self.symbols(), self.units())))
    }

    /// Returns the directory in which the module's `main` was compiled, or an empty string if it is
    /// unknown.
    pub(super) fn build_directory(&'static self) -> &'static str {
        self.frame_names()
            .lock()
            .build_directory
            .unwrap_or_default()
    }

    /// Returns the types of the module's async tasks.
    pub(super) fn task_types(&'static self) -> &'static Mutex<TaskTypes> {
        self.task_types.get_or_init(|| {
            let types = TaskTypes::new(self.symbols(), self.units(), self.build_directory());
            Mutex::new(types)
        })
    }

    /// Returns whether the module is a Rust program that lacks line tables.
    pub(super) fn lacks_lines(&'static self, check: LineCheck) -> bool {
        if !self.is_rust() {
            return false;
        }

        let has_line_tables = self.object.section_by_name(".debug_line").is_some();
        if !has_line_tables {
            return true;
        }

        // The build directory is known exactly if the debug information covers `main`.
        check == LineCheck::OfMain && self.frame_names().lock().build_directory.is_none()
    }

    pub(super) fn is_rust(&self) -> bool {
        self.section(".comment")
            .is_some_and(|comment| String::from_utf8_lossy(comment.data).contains("rustc"))
    }

    /// Whether the module contains the code of hyper's connections.
    pub(super) fn has_hyper(&self) -> bool {
        let is_of_connection = |path: &[u8]| {
            hyper::CONNECTION_MODULES
                .iter()
                .any(|module| path.starts_with(module.as_bytes()))
        };
        *self.has_hyper.get_or_init(|| {
            self.symbols()
                .mangled_paths(Some(hyper::CRATE))
                .any(|(_, path)| is_of_connection(path))
        })
    }
}

/// The executable of a process, and where it is loaded.
#[derive(Clone)]
pub(super) struct LoadedExecutable {
    pub(super) module: &'static Module,
    /// The executable's address range in the process, starting at its load base.
    pub(super) image: Range<u64>,
}

/// Returns the executable of a sampled process.
pub(super) fn executable(sample: &Sample) -> Option<LoadedExecutable> {
    let mapping =
        code_mappings(&sample.maps).find(|mapping| mapping.path == sample.executable.path)?;
    let module = mapping.load_module(sample)?;

    let size = module
        .object
        .segments()
        .map(|segment| segment.address().saturating_add(segment.size()))
        .max()?;
    let base = mapping.load_base(module)?;
    let image = base..base.checked_add(size)?;
    Some(LoadedExecutable { module, image })
}

/// An executable segment of a file, as mapped into a process.
pub(super) struct CodeMapping<'a> {
    pub(super) start: u64,
    pub(super) end: u64,
    /// The offset in the file that is mapped at `start`.
    file_offset: u64,
    pub(super) path: &'a str,
}

/// Parses the executable mappings from the text of `/proc/PID/maps`.
pub(super) fn code_mappings(maps: &str) -> impl Iterator<Item = CodeMapping<'_>> {
    procfs::mappings(maps)
        .filter(|entry| entry.permissions == "r-xp")
        .filter_map(|entry| {
            Some(CodeMapping {
                start: entry.start,
                end: entry.end,
                file_offset: entry.offset()?,
                path: entry.path()?,
            })
        })
}

impl CodeMapping<'_> {
    /// Returns the module for this mapping of the sampled process.
    pub(super) fn load_module(&self, sample: &Sample) -> Option<&'static Module> {
        if sample.executable.path == self.path {
            return Module::load(&sample.executable.file);
        }

        let library = if sample.is_local {
            self.path.to_owned()
        } else {
            self.find_local_library()?
        };
        Module::load(&File::open(library).ok()?)
    }

    /// For a mapping on another host, returns the path of the library in this process that is most
    /// likely the same. The two must have the same file name, and the same offset and size of code.
    fn find_local_library(&self) -> Option<String> {
        let maps = ProcDir::Own.maps().ok()?;
        let local = code_mappings(&maps).find(|local| {
            local.file_name() == self.file_name()
                && local.file_offset == self.file_offset
                && local.size() == self.size()
        })?;
        Some(local.path.to_owned())
    }

    /// Returns the load base: the address in the process that corresponds to address 0 of the file.
    pub(super) fn load_base(&self, module: &Module) -> Option<u64> {
        // Consider only the executable segment, because another segment may share a page of the
        // file with it.
        let segment = module
            .object
            .segments()
            .find(|segment| is_executable(segment.flags()) && self.overlaps(segment))?;

        // The segment may start inside the mapping.
        let (segment_offset, _) = segment.file_range();
        let address_in_process = self
            .start
            .wrapping_add(segment_offset)
            .wrapping_sub(self.file_offset);
        Some(address_in_process.wrapping_sub(segment.address()))
    }

    /// Whether this mapping contains a part of the segment.
    fn overlaps(&self, segment: &object::Segment<'_, '_>) -> bool {
        let (offset, size) = segment.file_range();
        offset < self.file_offset + self.size() && self.file_offset < offset + size
    }

    fn size(&self) -> u64 {
        self.end - self.start
    }

    fn file_name(&self) -> Option<&str> {
        self.path.rsplit('/').next()
    }
}

fn is_executable(flags: SegmentFlags) -> bool {
    matches!(flags, SegmentFlags::Elf { p_flags, .. } if p_flags.contains(object::elf::PF_X))
}
