//! The write-ahead log. Each record is `LENGTH:ENTRY` and a newline.

use std::fs::File;
use std::io::{self, Read, Write};

use tracing::warn;

use crate::config::bug;
use crate::store::Entry;

pub struct Wal(File);

impl Wal {
    pub fn open() -> io::Result<(Self, Vec<Entry>)> {
        let mut file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open("wal")?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let (mut entries, mut rest) = (Vec::new(), &bytes[..]);
        while let Some((entry, after)) = record(rest) {
            entries.push(entry);
            rest = after;
        }
        if !rest.is_empty() {
            let offset = bytes.len() - rest.len();
            warn!(
                offset,
                bytes = rest.len(),
                "malformed record, truncating the log"
            );
            file.set_len(offset as u64)?;
        }
        Ok((Self(file), entries))
    }

    pub fn append(&mut self, entry: &Entry) -> io::Result<()> {
        let text = entry.to_string();
        #[rustfmt::skip]
        let length = if bug("length") { text.chars().count() } else { text.len() }; // planted: length
        self.0.write_all(format!("{length}:{text}\n").as_bytes())
    }

    pub fn clear(&mut self) -> io::Result<()> {
        self.0.set_len(0)
    }
}

/// The first record, and the bytes after it.
fn record(bytes: &[u8]) -> Option<(Entry, &[u8])> {
    let colon = bytes.iter().position(|&byte| byte == b':')?;
    let length = str::from_utf8(&bytes[..colon]).ok()?.parse().ok()?;
    let (text, rest) = bytes[colon + 1..].split_at_checked(length)?;
    Some((
        Entry::parse(str::from_utf8(text).ok()?).ok()?,
        rest.strip_prefix(b"\n")?,
    ))
}
