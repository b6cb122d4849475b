//! Makes syncs take effect in two steps.
//!
//! A sync saves only what was written before it began, so it changes the image when it arrives.
//! Until it completes, the journal keeps the means to undo that change. Syncs complete in the order
//! of their arrival, and all unfinished syncs fail together, so changes are always undone from the
//! newest to the oldest.
//!
//! ```text
//!                         image    journal
//!                         "a"
//! sync 1 arrives          "ab"     1: was "a"
//! sync 2 arrives          "abc"    1: was "a", 2: was "ab"
//! sync 1 completes        "abc"    2: was "ab"
//! sync 2 fails            "ab"
//! ```
//!
//! Reading the file only at the end of a held sync would also save later writes. Even on arrival,
//! other threads keep writing until the file is read. So the thread that receives a sync notes the
//! file's length at once, and with `fillable` it makes later writes wait (see `device`).

use std::collections::{HashMap, VecDeque};
use std::time::SystemTime;

use super::contents::{ContentEdit, SyncedContent};
use super::names::NameEdit;
use crate::os::InodeId;

/// The values that one change has replaced in the image, oldest first.
#[derive(Default)]
pub(super) struct UndoRecord {
    pub(super) name_edits: Vec<NameEdit>,
    pub(super) content_edits: Vec<ContentEdit>,
    /// The previous value of `Image::synced_before`, if the change has replaced it.
    pub(super) synced_before: Option<SystemTime>,
}

impl UndoRecord {
    fn has_content_edit(&self, id: InodeId) -> bool {
        self.content_edits.iter().any(|edit| edit.file.id == id)
    }
}

/// Identifies an unfinished sync. The default ticket is older than all syncs, so completing it does
/// nothing.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

struct UnfinishedSync {
    ticket: Ticket,
    undo: UndoRecord,
}

/// The syncs that have changed the image, and may still fail.
#[derive(Default)]
pub(super) struct Journal {
    /// Oldest first.
    unfinished: VecDeque<UnfinishedSync>,
    last_ticket: Ticket,
}

impl Journal {
    pub(super) fn begin(&mut self, undo: UndoRecord) -> Ticket {
        let ticket = Ticket(self.last_ticket.0 + 1);
        self.last_ticket = ticket;
        self.unfinished.push_back(UnfinishedSync { ticket, undo });
        ticket
    }

    /// Makes a sync and all earlier ones final.
    pub(super) fn complete(&mut self, ticket: Ticket) {
        let count = self
            .unfinished
            .partition_point(|sync| sync.ticket <= ticket);
        self.unfinished.drain(..count);
    }

    pub(super) fn complete_all(&mut self) {
        self.unfinished.clear();
    }

    /// Makes the name changes of all unfinished syncs final. A name that becomes durable at once
    /// may depend on them.
    pub(super) fn complete_names(&mut self) {
        for sync in &mut self.unfinished {
            sync.undo.name_edits.clear();
        }
    }

    /// Protects a change that has become durable at once from the failure of the unfinished syncs.
    pub(super) fn overtake(&mut self, change: &UndoRecord) {
        if !change.name_edits.is_empty() {
            self.complete_names();
        }

        for sync in &mut self.unfinished {
            let edits = &mut sync.undo.content_edits;
            edits.retain(|edit| !change.has_content_edit(edit.file.id));
        }
    }

    /// Removes the newest unfinished sync, which the caller must undo.
    pub(super) fn take_newest(&mut self) -> Option<UndoRecord> {
        self.unfinished.pop_back().map(|sync| sync.undo)
    }

    /// Returns the name edits of the unfinished syncs, oldest first.
    pub(super) fn name_edits(&self) -> impl Iterator<Item = &NameEdit> {
        self.unfinished
            .iter()
            .flat_map(|sync| &sync.undo.name_edits)
    }

    /// Returns the durable content of each file that an unfinished sync has changed. That is the
    /// content before the oldest of these changes, or `None` if the file had never been synced.
    pub(super) fn durable_contents(&self) -> HashMap<InodeId, Option<SyncedContent>> {
        let mut contents = HashMap::new();
        for sync in &self.unfinished {
            for edit in &sync.undo.content_edits {
                contents
                    .entry(edit.file.id)
                    .or_insert_with(|| edit.before.clone());
            }
        }
        contents
    }
}
