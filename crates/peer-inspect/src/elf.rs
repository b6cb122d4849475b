//! Inspects the sections of an ELF executable without running it.

use std::fmt;
use std::fs::File;
use std::path::Path;

use object::elf::FileHeader64;
use object::read::elf::{FileHeader, SectionHeader};
use object::{NativeEndian, ReadCache};
use peer_base::util::search_path;

/// An executable. Only the parts that are asked for are read.
pub struct Elf(ReadCache<File>);

impl fmt::Debug for Elf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Elf").finish_non_exhaustive()
    }
}

impl Elf {
    /// Opens an executable by its path, or by a name that is looked up in `PATH`.
    pub fn open(program: &Path) -> Option<Self> {
        // As in a shell, a name with a slash is not looked up in `PATH`.
        let folders = if program.components().count() > 1 {
            ".".into()
        } else {
            std::env::var_os("PATH")?
        };
        let path = search_path::find_file(&folders, program)?;
        Some(Self(ReadCache::new(File::open(path).ok()?)))
    }

    /// Whether the executable has a section with this name. Returns `false` if it is not a 64-bit
    /// ELF file.
    pub fn has_section(&self, section: &str) -> bool {
        self.section(section).is_some()
    }

    /// Whether a section, which should be small, contains `text`.
    #[cfg(stacks)]
    pub(crate) fn section_contains(&self, section: &str, text: &str) -> bool {
        let data = self
            .section(section)
            .and_then(|section| section.data(NativeEndian, &self.0).ok());
        String::from_utf8_lossy(data.unwrap_or_default()).contains(text)
    }

    fn section(&self, name: &str) -> Option<&impl SectionHeader<Endian = NativeEndian>> {
        let header = FileHeader64::<NativeEndian>::parse(&self.0).ok()?;
        let sections = header.section_headers(NativeEndian, &self.0).ok()?;

        // Read all names at once. `section_by_name` would read the file again for each name.
        let names_index = header.shstrndx(NativeEndian, &self.0).ok()?;
        let names_section = sections.get(names_index as usize)?;
        let names = names_section.data(NativeEndian, &self.0).ok()?;

        sections
            .iter()
            .find(|section| has_name_at(names, section.sh_name(NativeEndian), name))
    }
}

/// Whether a table of NUL-terminated names has `name` at this offset.
fn has_name_at(names: &[u8], offset: u32, name: &str) -> bool {
    let after_name = names
        .get(offset as usize..)
        .and_then(|rest| rest.strip_prefix(name.as_bytes()));
    matches!(after_name, Some([0, ..]))
}
