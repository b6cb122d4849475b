//! The names of peers within their scope: in the console, in reports, at barriers, and as directories.

use std::collections::HashMap;
use std::sync::Arc;

use super::location::Location;
use crate::util::mutex::Mutex;

/// For each name, the locations of the peers that have had it, with their labels.
#[derive(Default)]
pub(crate) struct Labels(Mutex<HashMap<String, Vec<Labelled>>>);

type Labelled = (Option<Location>, Arc<str>);

impl Labels {
    /// The label of a peer. That is its name, unless a peer on another host has had this name first: then it is
    /// `name@host`. A later peer with the same name and location gets the same label, and so the same directory.
    pub(super) fn of(&self, name: &str, location: Option<&Location>) -> Arc<str> {
        let mut all = self.0.lock();
        let known = all.entry(name.to_owned()).or_insert_with(|| vec![(location.cloned(), name.into())]);
        if let Some((_, label)) = known.iter().find(|(other, _)| other.as_ref() == location) {
            return Arc::clone(label);
        }
        let mut label = format!("{name}@{}", location.map_or_else(crate::util::name::short_host, Location::to_string));
        while known.iter().any(|(_, other)| **other == label) {
            label = format!("{label}-{}", known.len() + 1);
        }
        let label: Arc<str> = label.into();
        known.push((location.cloned(), Arc::clone(&label)));
        label
    }
}
