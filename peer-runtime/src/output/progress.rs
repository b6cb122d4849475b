//! How far the output of a process on another host has come.

use serde::{Deserialize, Serialize};

/// The position of a stream that will bring no more data. No number of bytes is higher.
pub(crate) const END_OF_STREAM: u64 = u64::MAX;

/// How far a process on another host has come.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RemoteProgress {
    /// How many bytes the process has written to its console, or [`END_OF_STREAM`].
    pub(crate) console_position: u64,
    /// The same for the separate pipe of its standard output.
    pub(crate) stdout_position: u64,
    /// Whether the process has exited, or the kernel is ending it.
    pub(crate) is_exiting: bool,
}
