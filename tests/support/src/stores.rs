//! A store of registers that a node keeps as an object.

use std::fs;
use std::path::PathBuf;

use peer::prelude::*;

/// Registers that survive a restart, each in a file of the node's directory.
#[derive(Debug)]
pub struct Store {
    directory: PathBuf,
}

impl Store {
    /// Opens the store in a node, and records that start under `name`.
    pub async fn open(name: String) -> peer::Result<Self> {
        record_start(&name)?;
        Ok(Self {
            directory: priv_dir()?,
        })
    }

    pub fn get(&self, key: &str) -> Option<u64> {
        let text = fs::read_to_string(self.directory.join(key)).ok()?;
        text.parse().ok()
    }

    pub fn put(&self, key: &str, value: u64) {
        // A kill must not leave a part of the value.
        let draft = self.directory.join("draft");
        fs::write(&draft, value.to_string()).unwrap();
        fs::rename(draft, self.directory.join(key)).unwrap();
    }

    pub fn delete(&self, key: &str) {
        fs::remove_file(self.directory.join(key)).unwrap();
    }
}

/// Adds `name` to the [`starts`] of the calling node, and returns whether it was there already.
pub fn record_start(name: &str) -> peer::Result<bool> {
    let file = priv_dir()?.join("starts");
    let earlier = fs::read_to_string(&file).unwrap_or_default();
    fs::write(file, format!("{earlier}{name}\n"))?;
    Ok(earlier.lines().any(|line| line == name))
}

/// The names of what `node` has started in all its processes, in order.
pub fn starts(node: &Peer) -> Vec<String> {
    let text = crate::dumps::text(node.priv_dir().unwrap().join("starts"));
    text.lines().map(str::to_owned).collect()
}
