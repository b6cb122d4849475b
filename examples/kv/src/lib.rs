//! The rows of the server, and what a test can call in it.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};

static ROWS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

fn rows() -> MutexGuard<'static, BTreeMap<String, String>> {
    ROWS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The number of rows.
#[peer_node::remote]
pub fn count() -> usize {
    rows().len()
}

/// Answers one line of a client: `set KEY VALUE` or `get KEY`.
pub fn answer(line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    match words[..] {
        ["set", key, value] => {
            rows().insert(key.to_owned(), value.to_owned());
            "ok".to_owned()
        }
        ["get", key] => match rows().get(key) {
            Some(value) => value.clone(),
            None => "no such key".to_owned(),
        },
        _ => "usage: set KEY VALUE, or get KEY".to_owned(),
    }
}

/// Reads the rows that [`save`] wrote; a missing file has none.
pub fn load(file: &Path) -> io::Result<()> {
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };

    let mut rows = rows();
    for line in text.lines() {
        if let Some((key, value)) = line.split_once(' ') {
            rows.insert(key.to_owned(), value.to_owned());
        }
    }
    Ok(())
}

/// Writes all rows to a file.
pub fn save(file: &Path) -> io::Result<()> {
    let text: String = rows()
        .iter()
        .map(|(key, value)| format!("{key} {value}\n"))
        .collect();
    std::fs::write(file, text)
}
