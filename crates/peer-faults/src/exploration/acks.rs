//! The log of acknowledgements. It is a file, so that the test and its nodes can append to it, and
//! so that its length tells exactly what was acknowledged at a crash point. A message from a node
//! could still be on its way then.

use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::marker::PhantomData;
use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Records what a store has acknowledged during the workload of an
/// [`Exploration`](super::Exploration). Needs the feature `faults`.
///
/// It can be cloned, and passed as an argument of a call to a node of the test executable.
///
/// ```no_run
/// # fn commit(key: u64) -> peer::Result { Ok(()) }
/// fn fill(acks: peer::exploration::Acks<u64>) -> peer::Result {
///     for key in 0..20 {
///         commit(key)?;
///         acks.record(key);
///     }
///     Ok(())
/// }
/// ```
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Acks<T> {
    log: PathBuf,
    value: PhantomData<fn(T)>,
}

impl<T: Serialize> Acks<T> {
    pub(super) fn new(log: PathBuf) -> Self {
        Self {
            log,
            value: PhantomData,
        }
    }

    /// Records an acknowledgement. Call it as soon as the store has promised that a write is
    /// durable, and never before. Each later crash state lists `value` as
    /// [acknowledged](super::CrashState::acknowledged).
    ///
    /// # Panics
    /// If the value cannot be serialized, or cannot be written into the test's directory.
    #[track_caller]
    pub fn record(&self, value: T) {
        if let Err(error) = self.append(&value) {
            panic!(
                "cannot record an acknowledgement in `{}`: {error}",
                self.log.display()
            );
        }
    }

    fn append(&self, value: &T) -> io::Result<()> {
        let record = encode(value)?;

        // A single append keeps the records of concurrent threads and processes apart.
        let mut log = File::options().append(true).open(&self.log)?;
        log.write_all(&record)
    }
}

impl<T> Clone for Acks<T> {
    fn clone(&self) -> Self {
        Self {
            log: self.log.clone(),
            value: PhantomData,
        }
    }
}

impl<T> fmt::Debug for Acks<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Acks").field("log", &self.log).finish()
    }
}

/// Encodes a record: a little-endian length of four bytes, and a MessagePack value.
fn encode(value: &impl Serialize) -> io::Result<Vec<u8>> {
    let bytes = rmp_serde::to_vec_named(value).map_err(io::Error::other)?;
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    Ok([&length.to_le_bytes()[..], &bytes].concat())
}

/// Splits a log into its values. An incomplete last record was still being appended, and does not
/// count.
pub(super) fn records(mut log: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let (length, rest) = log.split_first_chunk()?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        log = rest;
        Some(value)
    })
}

pub(super) fn decode<T: DeserializeOwned>(log: &[u8]) -> Result<Vec<T>, String> {
    let values = records(log)
        .map(rmp_serde::from_slice)
        .collect::<Result<_, _>>();
    values.map_err(|error| {
        format!(
            "cannot read an acknowledgement as `{}`: {error}",
            std::any::type_name::<T>()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_records_count() {
        let [first, second] = ["one", "two"].map(|text| encode(&text).unwrap());
        let log = [&first[..], &second].concat();
        for length in 0..=log.len() {
            assert_eq!(
                decode::<String>(&log[..length]).unwrap(),
                ["one", "two"][..length / first.len()]
            );
        }
        assert!(decode::<u8>(&log).unwrap_err().contains("as `u8`"));
    }
}
