//! The user and the groups of a process.

use serde::{Deserialize, Serialize};

/// The ids with which a process runs in place of those of its origin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credentials {
    pub uid: u32,
    pub gid: u32,
    /// The supplementary groups.
    pub groups: Vec<u32>,
}
