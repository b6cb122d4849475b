//! The part of a peer's snapshot from which a report finds facts about the nodes.
//!
//! A *tool* is a peer that is no node and has no option `ready`, such as a command-line tool.

use std::time::{Duration, Instant};

use peer_report::facts::node_status::{NodeStatus, Port};

use super::PeerSnapshot;
use crate::options::ReadyCondition;
use crate::state::peer_state::PeerState;
use crate::state::{address, nickname};

impl PeerSnapshot {
    /// Returns the peer's status, without its resource limits. Times count from `since`.
    pub fn node_status(&self, since: Instant) -> NodeStatus {
        let first_ready_at = *self.peer.activities.first_ready_at.lock();
        let ready_at = match first_ready_at {
            Some(time) if !self.peer.identity.is_tool() => time.saturating_duration_since(since),
            // A tool, or a peer that has never been ready, counts as ready from the beginning.
            Some(_) | None => Duration::ZERO,
        };

        NodeStatus {
            absence: self.absence(),
            program_key: nickname::program_key(&self.peer.identity.options.given),
            ready_at,
            ip: Some(address::ip(&self.peer)),
            ports: self.ports(),
            stop_times: self.stop_times(since),
            ..NodeStatus::new(self.id())
        }
    }

    /// Says why the peer was not available, such as `paused`. A tool never counts as absent.
    fn absence(&self) -> Option<String> {
        if self.peer.identity.is_tool() {
            return None;
        }
        match self.state() {
            PeerState::Running if self.paused => Some("paused".to_owned()),
            PeerState::Running => None,
            state => Some(state.to_string()),
        }
    }

    /// Returns the times of the peer's stops after `since`, counted from there.
    fn stop_times(&self, since: Instant) -> Vec<Duration> {
        let times = self.peer.activities.stop_times.lock();
        times
            .iter()
            .filter_map(|time| time.checked_duration_since(since))
            .collect()
    }

    /// Returns the port to which the peer's readiness condition connects.
    pub fn probed_port(&self) -> Option<u16> {
        let condition = self.peer.identity.options.given.ready.as_ref()?.condition();
        match condition {
            ReadyCondition::Tcp(address) => Some(address.port()),
            ReadyCondition::Http(url, _) => url.request.as_ref().ok().map(|request| request.port),
            _ => None,
        }
    }

    /// The named ports, and that of the readiness condition.
    pub fn ports(&self) -> Vec<Port> {
        let named_ports = &self.peer.identity.options.given.ports.0;
        let mut ports: Vec<_> = named_ports
            .iter()
            .map(|(name, number)| Port {
                number: *number,
                name: Some(name.clone()),
            })
            .collect();

        if let Some(number) = self.probed_port()
            && !ports.iter().any(|port| port.number == number)
        {
            ports.push(Port { number, name: None });
        }
        ports
    }
}
