//! The sections of an executable or a library.
//!
//! Compressed debug sections work, but take seconds to unpack.

use std::borrow::Cow;
use std::ops::Range;

use object::{Object, ObjectSection};

/// A file that stays mapped until this process ends.
pub(crate) type MappedElf = &'static object::File<'static>;

/// Returns the address range and the content of a section. Call this only once for a compressed
/// section, because the decompressed content is never freed.
pub(crate) fn section(object: MappedElf, name: &str) -> Option<(Range<u64>, &'static [u8])> {
    let section = object.section_by_name(name)?;
    let data = match section.uncompressed_data().ok()? {
        Cow::Borrowed(data) => data,
        Cow::Owned(data) => data.leak(),
    };
    Some((
        section.address()..section.address().checked_add(section.size())?,
        data,
    ))
}
