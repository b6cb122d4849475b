//! Snapshots: the files `snapshot-INDEX`, with one entry in each line.

use std::{fs, io};

use tracing::info;

use crate::config::bug;
use crate::store::Entry;

pub fn save<'a>(index: u64, entries: impl Iterator<Item = &'a Entry>) -> io::Result<()> {
    fs::write(
        "partial",
        entries
            .map(|entry| format!("{entry}\n"))
            .collect::<String>(),
    )?;
    fs::rename("partial", format!("snapshot-{index}"))?;
    info!("saved snapshot-{index}");
    Ok(())
}

/// The entries of the newest snapshot.
pub fn load() -> io::Result<Vec<Entry>> {
    let mut indexes = Vec::new();
    for file in fs::read_dir(".")? {
        indexes.extend(
            file?
                .file_name()
                .to_string_lossy()
                .strip_prefix("snapshot-")
                .map(str::to_owned),
        );
    }
    if bug("order") {
        indexes.sort(); // planted: order
    } else {
        indexes.sort_by_key(|index| index.parse::<u64>().ok());
    }
    let Some(index) = indexes.last() else {
        info!("no snapshot found");
        return Ok(Vec::new());
    };
    info!("loading snapshot-{index}");
    fs::read_to_string(format!("snapshot-{index}"))?
        .lines()
        .map(Entry::parse)
        .collect()
}
