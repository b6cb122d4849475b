//! Crash states as plain data. A [`Snapshot`] has the synced and the written version of each file.
//! A list of [`Loss`]es selects one [`DiskState`] between these two versions.
//!
//! Torn power losses, explorations, shrinking and reports all use that list.

mod account;
mod content;
mod recipe;
mod recording;
mod snapshot;
mod state;
#[cfg(test)]
mod tests;

pub use account::Account;
pub use content::{Content, PAGE, PAGE_BYTES};
pub use recipe::Recipe;
pub use recording::{CrashPoint, Recording, SyncCall};
pub use snapshot::{Loss, Reshaping, Snapshot, Version, Versions};
pub use state::{Attributes, DiskState, Kind};
