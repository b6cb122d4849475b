//! The sections of an executable or a library.
//!
//! Compressed debug sections work, but take seconds to unpack.

use std::borrow::Cow;
use std::ops::Range;

use object::{Object, ObjectSection};

/// A file that stays mapped until this process ends.
pub(crate) type MappedElf = &'static object::File<'static>;

pub(crate) struct Section {
    /// The addresses of the section in the file.
    pub(crate) addresses: Range<u64>,
    pub(crate) data: &'static [u8],
}

impl Section {
    /// Reads a section. Call this only once for a compressed section, because the decompressed
    /// content is never freed.
    pub(crate) fn read(object: MappedElf, name: &str) -> Option<Self> {
        let section = object.section_by_name(name)?;
        let data = match section.uncompressed_data().ok()? {
            Cow::Borrowed(data) => data,
            Cow::Owned(data) => data.leak(),
        };

        let start = section.address();
        let addresses = start..start.checked_add(section.size())?;
        Some(Self { addresses, data })
    }
}

/// Like [`Section::read`], but returns only the content.
pub(super) fn section_data(object: MappedElf, name: &str) -> Option<&'static [u8]> {
    Section::read(object, name).map(|section| section.data)
}
