//! The crash of one process of a peer, which stays a fact after a restart.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::description::PeerDescription;

/// The name of the core file in the folder of a [`StoredCore`].
pub const CORE_FILE: &str = "core";
/// The name of the executable in that folder.
pub const EXECUTABLE_FILE: &str = "executable";
/// The name of the subfolder with the libraries.
pub const LIBRARY_FOLDER: &str = "lib";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Crash {
    /// The peer as it was when the process had ended.
    pub node: PeerDescription,
    /// The position among all crashes of the peer, from 1. A bundle may lack some of them.
    pub number: usize,
    /// When the process began to exit.
    pub at: Duration,
    /// From the spawn of the process until its output had been read.
    pub lifetime: RangeInclusive<Duration>,
    /// `None` if the process has not ended in a way that leaves a core file.
    pub core: Option<Core>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Core {
    Stored(StoredCore),
    /// The core file exists only on the machine of the run.
    OnMachine {
        /// `None` if a service of the machine keeps it.
        path: Option<PathBuf>,
        /// The command that opens it.
        command: String,
    },
    /// There is no core file, for this reason.
    Missing(String),
}

/// A core file that the run has stored for its bundles, with all that a debugger needs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredCore {
    pub files: Vec<StoredFile>,
    /// The path at which the kernel has written the core file, if it is still there.
    pub source: Option<PathBuf>,
    /// The paths of the binaries that were removed or overwritten before they could be stored.
    pub lost_binaries: Vec<String>,
    pub crashing_frame: Option<FramePosition>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredFile {
    /// The path in the core file's folder of a bundle.
    pub name: String,
    /// The path of the run's only copy.
    pub copy: PathBuf,
}

/// Identifies a frame in the stack of the crashed thread.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct FramePosition {
    /// The current instruction of the frame, or the last byte of its call.
    pub address: u64,
    /// How many functions are inlined into it at that address.
    pub inlined_calls: usize,
}
