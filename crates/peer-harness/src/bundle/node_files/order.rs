//! Decides which files a bundle copies first, and which it leaves out if there are too many.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;

use peer_base::util::sort;
use peer_runtime::facade::directories::is_log;

use super::candidates::FileToCopy;

/// The maximum number of files to copy.
pub(super) const MAX_COPIED_FILES: usize = 1_000;
/// The number of files from which a series counts as long.
const LONG_SERIES: usize = 32;

/// Reduces `found` to at most [`MAX_COPIED_FILES`] files, and returns the removed files. Files
/// whose names differ only in their digits, such as `1.wal` and `2.wal`, form a series. The oldest
/// files of the longest series are removed first.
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

/// Puts text logs first and binary files last, and small files before large ones. Returns the
/// number of text logs.
///
/// A long series of logs, whose paths differ only in their digits, follows the other logs. It could
/// otherwise use up the time for copying before a server's larger log has had its turn.
pub(super) fn sort_for_copying(found: &mut [FileToCopy], binary_files: &HashSet<PathBuf>) -> usize {
    let is_binary = |file: &FileToCopy| binary_files.contains(&file.source);
    let is_text_log = |file: &FileToCopy| is_log(&file.source) && !is_binary(file);
    let series = |file: &FileToCopy| file.bundle_path.replace(char::is_numeric, "");

    let mut series_lengths = HashMap::new();
    for file in found.iter() {
        *series_lengths.entry(series(file)).or_insert(0) += 1;
    }

    found.sort_by_cached_key(|file| {
        let waits = is_text_log(file) && series_lengths[&series(file)] >= LONG_SERIES;
        (is_binary(file), !is_log(&file.source), waits, file.size())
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
    fn a_large_log_does_not_wait_for_a_long_series_of_small_ones() {
        let directory = std::env::temp_dir().join(random_name("peer-order"));
        let create = |name: &str, content: &str| {
            let source = directory.join(name);
            fs::create_dir_all(source.parent().unwrap()).unwrap();
            fs::write(&source, content).unwrap();
            FileToCopy {
                status: FileStatus::of_path(&source).unwrap(),
                bundle_path: name.to_owned(),
                read_path: source.clone(),
                source,
            }
        };

        let mut found = vec![
            create("table", "\0"),
            create("config", "a long text"),
            create("pid", "1"),
            create("server.log", "the largest file"),
            create("crash.dump", "short"),
        ];
        for number in 0..LONG_SERIES {
            found.push(create(&format!("{number}.log"), ""));
            found.push(create(&format!("jobs/{number}/out.log"), ""));
        }
        let binary_files = HashSet::from([directory.join("table")]);
        fs::remove_dir_all(&directory).unwrap();

        let log_count = sort_for_copying(&mut found, &binary_files);
        let paths: Vec<_> = found.iter().map(|file| &*file.bundle_path).collect();
        assert_eq!(paths[..2], ["crash.dump", "server.log"]);
        assert_eq!(paths[log_count..], ["pid", "config", "table"]);
    }
}
