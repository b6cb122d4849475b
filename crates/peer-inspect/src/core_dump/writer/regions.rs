//! Decides which memory goes into a core file. The rules are the kernel's defaults, see core(5),
//! except that memory which the process has never touched takes no room in the file.

use std::ops::Range;

use object::elf;

use crate::core_dump::contents::{MappedFile, Segment};
use crate::os::procfs::{self, MapsEntry, ProcFields};

/// Untouched memory of at least this size is left out. A smaller gap becomes a hole in the file,
/// which an archive fills with zeroes.
const MIN_OMITTED_BYTES: u64 = 1 << 20;

/// The `VmFlags` of memory that is never read: that of `MADV_DONTDUMP`, and that of devices.
const EXCLUDING_FLAGS: [&str; 3] = ["dd", "io", "pf"];

/// A mapping of the process, with the fields that `smaps` has for it.
pub(super) struct Region<'a> {
    entry: MapsEntry<'a>,
    fields: ProcFields,
}

/// The part of a region that a core file stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoredPart {
    Nothing,
    /// The page with the build id, by which a debugger checks that it has the right file.
    FirstPage,
    TouchedPages,
    Everything,
}

/// Parses the text of `/proc/PID/smaps`.
pub(super) fn parse(smaps: &str) -> Vec<Region<'_>> {
    let mut regions = Vec::new();
    for line in smaps.lines() {
        if let Some(entry) = procfs::mappings(line).next() {
            let fields = ProcFields::default();
            regions.push(Region { entry, fields });
        } else if let Some(region) = regions.last_mut() {
            region.fields.0.push_str(line);
            region.fields.0.push('\n');
        }
    }
    regions
}

impl Region<'_> {
    fn addresses(&self) -> Range<u64> {
        self.entry.start..self.entry.end
    }

    pub(super) fn mapped_file(&self) -> Option<MappedFile> {
        Some(MappedFile {
            addresses: self.addresses(),
            offset: self.entry.offset()?,
            path: self.entry.path()?.to_owned(),
        })
    }

    /// Returns the segments of the region, whose `position` is not set yet. `touched_ranges`
    /// returns the parts of a range that the process has touched, if the kernel shows that.
    pub(super) fn segments(
        &self,
        page_size: u64,
        touched_ranges: impl FnOnce(&Range<u64>) -> Option<Vec<Range<u64>>>,
    ) -> Vec<Segment> {
        let addresses = self.addresses();
        let first_page = addresses.start..addresses.start + page_size;
        let stored = match self.stored_part() {
            StoredPart::Nothing => Vec::new(),
            StoredPart::FirstPage => vec![first_page],
            StoredPart::TouchedPages => match touched_ranges(&addresses) {
                Some(touched) => close_small_gaps(touched),
                None => vec![addresses.clone()],
            },
            StoredPart::Everything => vec![addresses.clone()],
        };

        // Each segment reaches to the next stored range. Its stored bytes come first.
        let mut segments = Vec::new();
        let mut end = addresses.end;
        for range in stored.into_iter().rev() {
            segments.push(self.segment(range.start..end, range.end - range.start));
            end = range.start;
        }
        if end > addresses.start {
            segments.push(self.segment(addresses.start..end, 0));
        }
        segments.reverse();
        segments
    }

    fn segment(&self, addresses: Range<u64>, stored_bytes: u64) -> Segment {
        let mut flags = elf::ProgramFlags(0);
        for (letter, flag) in [('r', elf::PF_R), ('w', elf::PF_W), ('x', elf::PF_X)] {
            if self.entry.permissions.contains(letter) {
                flags |= flag;
            }
        }
        Segment {
            addresses,
            flags,
            position: 0,
            stored_bytes,
        }
    }

    fn stored_part(&self) -> StoredPart {
        if self.entry.is_vdso() {
            return StoredPart::Everything;
        }
        let mut flags = self.fields.get("VmFlags").unwrap_or_default().split(' ');
        let is_excluded = flags.any(|flag| EXCLUDING_FLAGS.contains(&flag));
        if is_excluded || !self.entry.permissions.starts_with('r') {
            return StoredPart::Nothing;
        }

        let path = self.entry.path();
        if self.entry.permissions.ends_with('s') {
            // Shared anonymous memory appears as a deleted file.
            let has_file = path.is_some_and(|path| !path.ends_with(" (deleted)"));
            return if has_file {
                StoredPart::Nothing
            } else {
                StoredPart::Everything
            };
        }

        let has_written = ["Anonymous", "Swap", "Private_Hugetlb"]
            .iter()
            .any(|field| self.fields.number(field).is_some_and(|size| size > 0));
        match path {
            None if has_written => StoredPart::TouchedPages,
            Some(_) if has_written => StoredPart::Everything,
            Some(_) if self.entry.offset() == Some(0) => StoredPart::FirstPage,
            _ => StoredPart::Nothing,
        }
    }
}

fn close_small_gaps(ranges: Vec<Range<u64>>) -> Vec<Range<u64>> {
    let mut joined: Vec<Range<u64>> = Vec::new();
    for range in ranges {
        match joined.last_mut() {
            Some(last) if range.start - last.end < MIN_OMITTED_BYTES => last.end = range.end,
            _ => joined.push(range),
        }
    }
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: u64 = 0x1000;

    fn stored_part(line: &str, fields: &str) -> StoredPart {
        let smaps = format!("1000-9000 {line}\nSize: 32 kB\n{fields}\n");
        let [region] = &parse(&smaps)[..] else {
            panic!("{smaps}");
        };
        region.stored_part()
    }

    #[test]
    fn only_memory_that_no_file_has_is_stored() {
        use StoredPart::{Everything, FirstPage, Nothing, TouchedPages};
        let written = "Anonymous: 4 kB";
        let clean = "Anonymous: 0 kB";

        for (line, fields, expected) in [
            ("rw-p 00000000 00:00 0 [heap]", written, TouchedPages),
            ("rw-p 00000000 00:00 0", "Swap: 8 kB", TouchedPages),
            ("rw-p 00000000 00:00 0", clean, Nothing),
            ("---p 00000000 00:00 0", written, Nothing),
            ("r--p 00000000 fe:00 7 /bin/kv", clean, FirstPage),
            ("r-xp 00002000 fe:00 7 /bin/kv", clean, Nothing),
            ("r--p 00004000 fe:00 7 /bin/kv", written, Everything),
            ("rw-s 00000000 fe:00 8 /data/kv.db", clean, Nothing),
            (
                "rw-s 00000000 00:01 9 /dev/zero (deleted)",
                clean,
                Everything,
            ),
            ("r-xp 00000000 00:00 0 [vdso]", clean, Everything),
        ] {
            assert_eq!(stored_part(line, fields), expected, "{line}");
        }
    }

    #[test]
    fn memory_that_the_process_has_excluded_is_not_stored() {
        let fields = "Anonymous: 4 kB\nVmFlags: rd wr dd ac";
        let part = stored_part("rw-p 00000000 00:00 0", fields);
        assert_eq!(part, StoredPart::Nothing);
    }

    #[test]
    fn large_gaps_take_no_room_and_the_segments_cover_the_region() {
        let regions = parse("10000000-20000000 rw-p 00000000 00:00 0\nAnonymous: 12 kB\n");
        let touched = [0x1100_0000, 0x1100_3000, 0x1800_0000].map(|page| page..page + PAGE);

        let segments = regions[0].segments(PAGE, |_| Some(touched.to_vec()));
        let layout: Vec<_> = segments
            .into_iter()
            .map(|segment| (segment.addresses, segment.stored_bytes))
            .collect();
        assert_eq!(
            layout,
            [
                (0x1000_0000..0x1100_0000, 0),
                (0x1100_0000..0x1800_0000, 4 * PAGE),
                (0x1800_0000..0x2000_0000, PAGE),
            ]
        );

        let unknown = regions[0].segments(PAGE, |_| None);
        assert_eq!(unknown[0].stored_bytes, 0x1000_0000);
    }
}
