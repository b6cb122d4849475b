//! A file that is only appended to, with a line of JSON for each record.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) struct Journal(File);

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
        // A crash can leave a part of a record.
        bytes.truncate(
            bytes
                .iter()
                .rposition(|byte| *byte == b'\n')
                .map_or(0, |last| last + 1),
        );
        file.set_len(bytes.len() as u64)?;
        // The previous process may have been killed between a write and its sync.
        file.sync_all()?;
        File::open(directory)?.sync_all()?;
        Ok((
            Self(file),
            serde_json::Deserializer::from_slice(&bytes)
                .into_iter()
                .collect::<Result<_, _>>()?,
        ))
    }

    pub(crate) fn append(&mut self, record: &impl Serialize) -> io::Result<()> {
        self.0
            .write_all((serde_json::to_string(record)? + "\n").as_bytes())
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}
