//! A file that is only appended to, with a line of JSON for each record.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) struct Journal {
    file: File,
}

impl Journal {
    /// Opens or creates the journal in `directory`, and returns its records.
    pub(crate) fn open<T: DeserializeOwned>(directory: &Path) -> io::Result<(Self, Vec<T>)> {
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(directory.join("raft.log"))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;

        let intact = intact_records(&bytes);
        file.set_len(intact.len() as u64)?;

        // The previous process may have been killed between a write and its sync.
        file.sync_all()?;
        // A new file survives a power loss only if its directory is synced, too.
        File::open(directory)?.sync_all()?;

        let records = serde_json::Deserializer::from_slice(intact)
            .into_iter()
            .collect::<Result<_, _>>()?;
        Ok((Self { file }, records))
    }

    /// Writes a record. A power loss may lose it until the next [`sync`](Self::sync).
    pub(crate) fn append(&mut self, record: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_string(record)?;
        line.push('\n');
        self.file.write_all(line.as_bytes())
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}

/// Cuts off what a crash has left of the records that were not synced.
fn intact_records(bytes: &[u8]) -> &[u8] {
    // A power loss can lose a page and keep a later one. The lost page reads as zeros, which JSON
    // never contains.
    let first_hole = bytes.iter().position(|byte| *byte == 0);
    let written = &bytes[..first_hole.unwrap_or(bytes.len())];

    // A part of a record may follow the last newline.
    match written.iter().rposition(|byte| *byte == b'\n') {
        Some(last_newline) => &written[..=last_newline],
        None => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_records_end_before_the_first_damaged_one() {
        assert_eq!(intact_records(b"[1]\n[2]\n"), b"[1]\n[2]\n");
        assert_eq!(intact_records(b"[1]\n[2"), b"[1]\n");
        assert_eq!(intact_records(b"[1]\n[2\0\0]\n[4]\n"), b"[1]\n");
        assert_eq!(intact_records(b"\0\0]\n[2]\n"), b"");
    }
}
