//! Makes syncs take effect in two steps.
//!
//! A sync saves only what was written before it began, so it changes the image when it arrives.
//! Until it completes, the journal keeps the means to undo that change. Syncs complete in the order
//! of their arrival, and all unfinished syncs fail together, so changes are always undone from the
//! newest to the oldest.
//!
//! Reading the file only at the end of a held sync would also save later writes. Even on arrival,
//! other threads keep writing until the file is read. So the thread that receives a sync notes the
//! file's length at once, and with `fillable` it makes later writes wait (`device`).

use std::collections::{HashMap, VecDeque};
use std::time::SystemTime;

use super::contents::{ContentEdit, Synced};
use super::names::NameEdit;
use crate::os::InodeId;

/// The values that one sync has replaced in the image, oldest first.
#[derive(Default)]
pub(super) struct Undo {
    pub(super) names: Vec<NameEdit>,
    pub(super) contents: Vec<ContentEdit>,
    pub(super) synced_before: Option<SystemTime>,
}

/// Identifies an unfinished sync.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket(u64);

#[derive(Default)]
pub(super) struct Journal {
    unfinished: VecDeque<(Ticket, Undo)>,
    last: Ticket,
}

impl Journal {
    pub(super) fn begin(&mut self, undo: Undo) -> Ticket {
        self.last.0 += 1;
        self.unfinished.push_back((self.last, undo));
        self.last
    }

    /// Makes a sync and all earlier ones final.
    pub(super) fn complete(&mut self, ticket: Ticket) {
        self.unfinished.drain(
            ..self
                .unfinished
                .partition_point(|(begun, _)| *begun <= ticket),
        );
    }

    pub(super) fn complete_all(&mut self) {
        self.unfinished.clear();
    }

    /// Makes the name changes of all unfinished syncs final. A name that becomes durable at once
    /// may depend on them.
    pub(super) fn complete_names(&mut self) {
        self.unfinished
            .iter_mut()
            .for_each(|(_, undo)| undo.names.clear());
    }

    /// Protects a change that has become durable at once from the failure of the unfinished syncs.
    pub(super) fn overtake(&mut self, change: &Undo) {
        if !change.names.is_empty() {
            self.complete_names();
        }
        for (_, undo) in &mut self.unfinished {
            undo.contents.retain(|(file, _)| {
                change
                    .contents
                    .iter()
                    .all(|(changed, _)| changed.id != file.id)
            });
        }
    }

    pub(super) fn take_newest(&mut self) -> Option<Undo> {
        Some(self.unfinished.pop_back()?.1)
    }

    /// Returns the name changes of the unfinished syncs, oldest first.
    pub(super) fn names(&self) -> impl Iterator<Item = &NameEdit> {
        self.unfinished.iter().flat_map(|(_, undo)| &undo.names)
    }

    /// Returns the durable content of each file that an unfinished sync has changed.
    pub(super) fn durable_contents(&self) -> HashMap<InodeId, Option<Synced>> {
        let edits = self.unfinished.iter().flat_map(|(_, undo)| &undo.contents);
        edits
            .rev()
            .map(|(file, before)| (file.id, before.clone()))
            .collect()
    }
}
