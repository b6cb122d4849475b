//! Crash states as plain data. A *crash state* is what a disk may hold after a power loss.
//!
//! A [`Snapshot`] has two versions of each file: what the node has synced, and what it has written.
//! Each difference between them is an *unsynced change*, which a power loss either keeps or undoes.
//! A [`Loss`] names one change that is undone, so a list of losses selects one [`DiskState`].
//!
//! For example, a node has synced a file with the pages `A` and `B`. Then it overwrites page 1 with
//! `X`, and appends a few bytes `y`, which begin page 2. That makes three unsynced changes (two
//! pages and the length), and six crash states:
//!
//! ```text
//! losses              the file after the power loss
//! none                A X y    the written version
//! page 1              A B y
//! page 2              A X 0    a lost page that was never synced reads as zeros
//! page 1, page 2      A B 0
//! length              A X      page 2 is beyond the end, so its loss would change nothing
//! length, page 1      A B      the synced version
//! ```
//!
//! | module | subject |
//! |---|---|
//! | `content`, `versions` | the bytes of a file, and its two versions |
//! | `snapshot` | which states exist |
//! | `recipe` | how a state is chosen: by a seed, or by the plan of an exploration |
//! | `state` | the files of one state, which can be saved, or written into a directory |
//! | `description` | the text that describes a state in a report |
//! | `recording` | the snapshots that an exploration takes, one at each sync |
//!
//! Torn power losses, explorations, shrinking and reports all work with lists of losses.

mod content;
mod description;
mod recipe;
mod recording;
mod snapshot;
mod state;
#[cfg(test)]
mod tests;
mod versions;

pub use content::{FileContent, PAGE_BYTES, PAGE_SIZE};
pub use description::CrashDescription;
pub use recipe::Recipe;
pub use recording::{CrashPoint, Recording, SyncCall};
pub use snapshot::{Loss, Snapshot};
pub use state::{DiskState, FileAttributes, FileKind};
pub use versions::{FileVersion, FileVersions, Reshaping};
