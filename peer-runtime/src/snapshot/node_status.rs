//! The part of a peer's snapshot from which a report finds facts about the nodes.

use std::time::Instant;

use peer_report::facts::standing::{Port, Standing};
use peer_report::facts::timeline::ActivityKind;

use super::PeerSnapshot;
use crate::options::ReadyCondition;
use crate::state::peer_state::PeerState;
use crate::state::{address, nickname};

impl PeerSnapshot {
    /// Returns the peer's standing, without its limits. Times count from `since`.
    pub fn node_status(&self, since: Instant) -> Standing {
        let absence = match self.state() {
            _ if self.peer.identity.is_tool() => None,
            PeerState::Running => self.paused.then(|| "paused".to_owned()),
            state => Some(state.to_string()),
        };
        let boots = self
            .activities(since)
            .into_iter()
            .filter(|activity| activity.kind == ActivityKind::Boot);
        let ready = self
            .peer
            .activities
            .first_ready_at
            .lock()
            .filter(|_| !self.peer.identity.is_tool());
        Standing {
            absence,
            role: nickname::program_key(&self.peer.identity.options.given),
            ready_at: ready
                .map(|at| at.saturating_duration_since(since))
                .unwrap_or_default(),
            ip: Some(address::ip(&self.peer)),
            ports: self.ports(),
            boots: boots.map(|boot| boot.at..boot.at + boot.took).collect(),
            stops: self
                .peer
                .activities
                .stop_times
                .lock()
                .iter()
                .filter_map(|at| at.checked_duration_since(since))
                .collect(),
            ..Standing::of(self.id())
        }
    }

    /// Returns the port to which the peer's readiness condition connects.
    pub fn probed_port(&self) -> Option<u16> {
        match &self.peer.identity.options.given.ready.as_ref()?.0 {
            ReadyCondition::Tcp(address) => Some(address.port()),
            ReadyCondition::Http(url, _) => url.request.as_ref().ok().map(|request| request.port),
            _ => None,
        }
    }

    /// The named ports, and that of the readiness condition.
    pub fn ports(&self) -> Vec<Port> {
        let options = &self.peer.identity.options;
        let mut all: Vec<_> = options
            .given
            .ports
            .0
            .iter()
            .map(|(name, number)| Port {
                number: *number,
                name: Some(name.clone()),
            })
            .collect();
        let probed = self.probed_port();
        all.extend(
            probed
                .filter(|number| all.iter().all(|it| it.number != *number))
                .map(|number| Port { number, name: None }),
        );
        all
    }
}
