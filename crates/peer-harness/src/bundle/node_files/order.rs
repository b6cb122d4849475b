//! Decides which files a bundle copies first, and which it leaves out if there are too many.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use peer_base::util::sort;
use peer_runtime::facade::directories::is_log;

use super::candidates::FileToCopy;

/// The maximum number of files to copy.
pub(super) const MAX_COPIED_FILES: usize = 1_000;

/// Reduces `found` to at most [`MAX_COPIED_FILES`] files, and returns the removed files. Files
/// whose names differ only in their digits, such as `1.wal` and `2.wal`, form a series. The oldest
/// files of the longest series are removed first. The rest has one file of each series in turn.
pub(super) fn take_excess_files(found: &mut Vec<FileToCopy>) -> Vec<FileToCopy> {
    sort::by_key(found, |file| std::cmp::Reverse(file.modified()));

    // The files are now ordered from new to old, so the newest of each series gets position 1.
    let mut last_positions = HashMap::new();
    let mut keyed_files = Vec::new();
    for file in found.drain(..) {
        let (folder, name) = file.bundle_path.rsplit_once('/').unwrap_or_default();
        let series = (folder.to_owned(), name.replace(char::is_numeric, ""));
        let position = last_positions.entry(series).or_insert(0);
        *position += 1;

        // Among files with the same position, logs come first.
        let sort_key = (*position, !is_log(&file.source));
        keyed_files.push((sort_key, file));
    }

    // This order takes one file of each series in turn, so the end of the list has only the old
    // files of long series.
    sort::by_key(&mut keyed_files, |(sort_key, _)| *sort_key);
    found.extend(keyed_files.into_iter().map(|(_, file)| file));
    found.split_off(MAX_COPIED_FILES.min(found.len()))
}

/// Sorts the files that [`take_excess_files`] has left: logs first, and binary files last. Returns
/// the number of logs.
///
/// The logs keep their order, so that a long series cannot use up the time for copying before a
/// server's only log has had its turn. Among the other files, the small ones come first.
pub(super) fn sort_for_copying(found: &mut [FileToCopy], binary_files: &HashSet<PathBuf>) -> usize {
    let is_binary = |file: &FileToCopy| binary_files.contains(&file.source);
    let is_text_log = |file: &FileToCopy| is_log(&file.source) && !is_binary(file);

    found.sort_by_cached_key(|file| {
        let size = if is_text_log(file) { 0 } else { file.size() };
        (is_binary(file), !is_log(&file.source), size)
    });
    found.iter().filter(|file| is_text_log(file)).count()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use peer_base::text::unique_name::random_name;
    use peer_runtime::facade::os::file::FileStatus;

    use super::*;

    #[test]
    fn a_large_log_does_not_wait_for_a_series_of_small_ones() {
        let directory = std::env::temp_dir().join(random_name("peer-order"));
        fs::create_dir(&directory).unwrap();
        let create = |(name, content): (&str, &str)| {
            let source = directory.join(name);
            fs::write(&source, content).unwrap();
            FileToCopy {
                status: FileStatus::of_path(&source).unwrap(),
                bundle_path: format!("files/{name}"),
                read_path: source.clone(),
                source,
            }
        };
        let files = [
            ("table", "\0"),
            ("config", "a long text"),
            ("pid", "1"),
            ("server.log", "the largest file"),
            ("1.log", ""),
            ("2.log", ""),
            ("3.log", ""),
        ];
        let mut found = Vec::from(files.map(create));
        let binary_files = HashSet::from([directory.join("table")]);
        fs::remove_dir_all(&directory).unwrap();

        assert!(take_excess_files(&mut found).is_empty());
        assert_eq!(sort_for_copying(&mut found, &binary_files), 4);
        let paths: Vec<_> = found.iter().map(|file| &*file.bundle_path).collect();
        assert!(paths[..2].contains(&"files/server.log"), "{paths:?}");
        assert_eq!(paths[4..], ["files/pid", "files/config", "files/table"]);
    }
}
