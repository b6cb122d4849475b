//! Gives each peer a name that is unique within its scope. That name is used in the console, in
//! reports, at barriers, and for the peer's directory.
//!
//! A name is reserved together with its host, so peers on different hosts may have the same name.

use std::collections::HashMap;
use std::sync::Arc;

use peer_base::diag::node_id::NodeId;
use peer_base::util::mutex::Mutex;

use crate::hosts::location::HostLocation;

/// Maps each peer name to the location and identity of every peer that has used the name.
#[derive(Default)]
pub struct ScopedNames(Mutex<HashMap<String, Vec<LocatedNodeId>>>);

type LocatedNodeId = (Option<HostLocation>, NodeId);

impl ScopedNames {
    /// Returns the identity of a peer. The scoped name is `name`, or `name@host` if a peer on
    /// another host used `name` first. A later peer with the same name and location gets the same
    /// identity, and therefore the same directory.
    pub(crate) fn get_or_assign(
        &self,
        name: &str,
        location: Option<&HostLocation>,
        label: Option<Arc<str>>,
    ) -> NodeId {
        let mut all = self.0.lock();
        let known = all.entry(name.to_owned()).or_default();
        if let Some((_, id)) = known.iter().find(|(other, _)| other.as_ref() == location) {
            return id.clone();
        }
        let mut scoped = name.to_owned();
        if !known.is_empty() {
            scoped = format!(
                "{name}@{}",
                location.map_or_else(
                    peer_base::util::name::short_host_name,
                    HostLocation::to_string
                )
            );
        }
        while known.iter().any(|(_, other)| *other.name == scoped) {
            scoped = format!("{scoped}-{}", known.len() + 1);
        }
        let id = NodeId {
            label,
            ..NodeId::named(&scoped)
        };
        known.push((location.cloned(), id.clone()));
        id
    }

    /// The identities of all peers that have been started.
    pub(crate) fn all(&self) -> Vec<NodeId> {
        self.0
            .lock()
            .values()
            .flatten()
            .map(|(_, id)| id.clone())
            .collect()
    }
}
