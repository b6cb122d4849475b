//! The `maps` file, which lists the memory mappings of a process.

/// A line such as `55d0-55d8 r-xp 00001000 fe:01 4711   /usr/bin/kv`.
#[derive(Clone, Copy, Debug)]
pub struct MapsEntry<'a> {
    pub start: u64,
    pub end: u64,
    /// Four letters, such as `r-xp`. The last is `s` for a shared mapping, and `p` for a private
    /// one.
    pub permissions: &'a str,
    /// The other columns: offset, device, inode and path. They are parsed on demand, since most
    /// searches skip most lines.
    rest: &'a str,
}

impl<'a> MapsEntry<'a> {
    /// Returns the position of the mapping in its file.
    pub fn offset(&self) -> Option<u64> {
        u64::from_str_radix(self.rest.split(' ').next()?, 16).ok()
    }

    pub fn inode(&self) -> Option<u64> {
        self.rest.split(' ').nth(2)?.parse().ok()
    }

    /// Whether this is the library that the kernel maps into each process.
    pub fn is_vdso(&self) -> bool {
        self.path().is_none() && self.rest.ends_with("[vdso]")
    }

    /// Returns the path of the mapped file, if there is one.
    pub fn path(&self) -> Option<&'a str> {
        Some(&self.rest[self.rest.find('/')?..])
    }
}

/// Parses the text of a `maps` file, which may come from another machine.
pub fn mappings(text: &str) -> impl Iterator<Item = MapsEntry<'_>> {
    text.lines().filter_map(parse_mapping)
}

fn parse_mapping(line: &str) -> Option<MapsEntry<'_>> {
    let (start, rest) = line.split_once('-')?;
    let (end, rest) = rest.split_once(' ')?;
    // The permissions have four letters, and a space follows them.
    Some(MapsEntry {
        start: u64::from_str_radix(start, 16).ok()?,
        end: u64::from_str_radix(end, 16).ok()?,
        permissions: rest.get(..4)?,
        rest: rest.get(5..).unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_may_contain_spaces() {
        let found =
            parse_mapping("55d0-55d8 r-xp 00001000 fe:01 4711   /opt/my kv (deleted)").unwrap();
        assert_eq!(
            (found.start, found.end, found.permissions),
            (0x55d0, 0x55d8, "r-xp")
        );
        assert_eq!(
            (found.offset(), found.inode(), found.path()),
            (Some(4096), Some(4711), Some("/opt/my kv (deleted)"))
        );
        assert_eq!(
            parse_mapping("10-20 rw-p 00000000 00:00 0   [heap]")
                .unwrap()
                .path(),
            None
        );
    }
}
