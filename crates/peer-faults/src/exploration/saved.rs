//! The file in which a bundle keeps a crash state for a replay: one line of text, and a postcard
//! value.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use peer_base::util::setting;
use peer_disk::crash::DiskState;
use postcard::SerializerError;
use serde::{Deserialize, Serialize};

pub(super) const FILE: &str = "crash-state.bin";
pub(super) const VARIABLE: &str = "PEER_CRASH_STATE";
/// Ends the description of a state that has secrets. The report and each replay show it.
pub(super) const MASKED_SECRETS_NOTE: &str = "\nnote: secrets are masked in `crash-state.bin`, so \
    its replay may fail for that reason; rerun with the seed to be certain";
const MAGIC: &str = "peer crash state ";
const VERSION: &str = "1\n";

#[derive(Serialize, Deserialize)]
pub(crate) struct SavedState {
    /// The name of the test.
    pub(super) test: String,
    /// How many explorations the test had begun before this one.
    pub(super) ordinal: usize,
    /// The sync and the losses, as the report has described them.
    pub(super) description: String,
    /// The log of acknowledgements.
    pub(super) log: Vec<u8>,
    pub(super) disk: DiskState,
}

/// Why a file cannot be replayed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error(transparent)]
    Io(io::Error),
    #[error("it is not the `{FILE}` of a bundle")]
    Format,
    #[error("this release of `peer` reads only version 1")]
    Version,
    #[error("the file is damaged or incomplete")]
    Damaged,
    #[error("it belongs to the test `{0}`; run only that test")]
    OtherTest(String),
}

impl SavedState {
    pub(crate) fn encode(&self) -> Result<Vec<u8>, SerializerError<Infallible, Infallible>> {
        let mut bytes = [MAGIC, VERSION].concat().into_bytes();
        postcard::to_extend(self, &mut bytes)?;
        Ok(bytes)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, ReplayError> {
        let bytes = bytes
            .strip_prefix(MAGIC.as_bytes())
            .ok_or(ReplayError::Format)?;
        let bytes = bytes
            .strip_prefix(VERSION.as_bytes())
            .ok_or(ReplayError::Version)?;

        // Refuse trailing bytes, and paths that could lead out of the state's directory.
        match postcard::take_from_bytes::<Self>(bytes) {
            Ok((saved, [])) if saved.disk.is_tree() => Ok(saved),
            _ => Err(ReplayError::Damaged),
        }
    }

    /// Reads the state that `PEER_CRASH_STATE` names, if that is set. Fails unless the state
    /// belongs to the test with this name.
    pub(super) fn read_requested(test: &str) -> Result<Option<Self>, String> {
        let Some(path) = setting::read_file_path(VARIABLE, FILE) else {
            return Ok(None);
        };

        match Self::read_for_test(&path, test) {
            Ok(saved) => Ok(Some(saved)),
            Err(why) => Err(format!(
                "cannot replay `{}`, which {VARIABLE} names: {why}",
                path.display()
            )),
        }
    }

    fn read_for_test(path: &Path, test: &str) -> Result<Self, ReplayError> {
        let bytes = read_file(path).map_err(ReplayError::Io)?;
        let saved = Self::decode(&bytes)?;
        if saved.test != test {
            return Err(ReplayError::OtherTest(saved.test));
        }
        Ok(saved)
    }
}

/// Reads a whole file if it begins with [`MAGIC`], and otherwise only its first bytes.
fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut file = File::open(path)?;
    let mut bytes = Vec::new();

    (&file).take(MAGIC.len() as u64).read_to_end(&mut bytes)?;
    if bytes == MAGIC.as_bytes() {
        file.read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

/// A file in format version 1. Later releases must still be able to read it.
#[cfg(test)]
pub(crate) fn pinned() -> Vec<u8> {
    let head = b"peer crash state 1\n\x01t\x00\x04sync\x05\x01\x00\x00\x00\x07\x03\
        \x01\x00\x02ab\x01\xc0\x03\x00\x00\x00\x00\x00\x00\
        \x01\x00\x02ln\x02\x00\x02ab\x00\x00\x00\x00\x00\x00\x00\
        \x01\x00\x04ab/f\x00\x80\x03\x00\x00\x00\x02\x00\x01\x00\x80\x20hi";
    [&head[..], &[0; 4094]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_1_is_read_and_written() {
        let saved = SavedState::decode(&pinned()).unwrap();
        let root = peer_runtime::priv_dir().unwrap().join("pinned");
        std::fs::create_dir(&root).unwrap();
        saved.disk.write_into(&root).unwrap();
        assert_eq!(std::fs::read(root.join("ln/f")).unwrap(), b"hi");
        assert_eq!(super::super::acks::decode::<u8>(&saved.log).unwrap(), [7]);
        assert_eq!(saved.encode().unwrap(), pinned());
    }

    #[test]
    fn damage_and_paths_that_could_leave_the_directory_are_refused() {
        let at = pinned()
            .windows(4)
            .position(|bytes| bytes == b"ab/f")
            .unwrap();
        for path in [b"../f", b"/a/f", b"ln/f", b"xy/f", b"ab/."] {
            assert!(
                SavedState::decode(&[&pinned()[..at], path, &pinned()[at + 4..]].concat()).is_err(),
                "{path:?}"
            );
        }
        assert!((0..200).all(|length| SavedState::decode(&pinned()[..length]).is_err()));
    }
}
