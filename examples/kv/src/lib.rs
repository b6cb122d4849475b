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
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["set", key, value] => {
            rows().insert(key.to_owned(), value.to_owned());
            "ok".to_owned()
        }
        ["get", key] => rows()
            .get(key)
            .cloned()
            .unwrap_or_else(|| "no such key".to_owned()),
        _ => "usage: set KEY VALUE, or get KEY".to_owned(),
    }
}

/// Reads the rows that [`save`] wrote; a missing file has none.
pub fn load(file: &Path) -> io::Result<()> {
    let text = match std::fs::read_to_string(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        text => text?,
    };
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    rows().extend(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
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
