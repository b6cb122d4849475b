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

        // A crash can leave a part of a record after the last newline.
        let complete_length = match bytes.iter().rposition(|byte| *byte == b'\n') {
            Some(last_newline) => last_newline + 1,
            None => 0,
        };
        bytes.truncate(complete_length);
        file.set_len(complete_length as u64)?;

        // The previous process may have been killed between a write and its sync.
        file.sync_all()?;
        // A new file survives a power loss only if its directory is synced, too.
        File::open(directory)?.sync_all()?;

        let records = serde_json::Deserializer::from_slice(&bytes)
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
