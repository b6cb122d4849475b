//! Crash states as plain data. A [`Snapshot`] has the synced and the written version of each file. A list of [`Loss`]es
//! selects one [`DiskState`] between these two versions.

mod account;
mod content;
mod recipe;
mod recording;
mod snapshot;
mod state;
#[cfg(test)]
pub(crate) mod tests;

pub(crate) use account::Account;
pub(crate) use content::{Content, PAGE, PAGE_BYTES};
pub(crate) use recipe::Recipe;
pub(crate) use recording::{CrashPoint, Recording, SyncCall};
pub(crate) use snapshot::{Loss, Reshaping, Snapshot, Version, Versions};
pub(crate) use state::{Attributes, DiskState, Kind};
