//! Starts a server as a peer of the caller's scope.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use super::error::{ErrorKind, Result, WithKind};
use crate::{Member, Peer, StartOptions, WaitBoot};

/// The user's changes to the start options, in the order of the calls.
#[derive(Clone, Default)]
pub(super) struct OptionEdits(Vec<Arc<dyn Fn(StartOptions) -> StartOptions + Send + Sync>>);

impl OptionEdits {
    pub(super) fn push(
        &mut self,
        edit: impl Fn(StartOptions) -> StartOptions + Send + Sync + 'static,
    ) {
        self.0.push(Arc::new(edit));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Debug for OptionEdits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} function(s)", self.0.len())
    }
}

/// Starts a server in a directory of its own. `options` receives the server's address if it joins a
/// test network.
pub(super) async fn launch_server(
    name: &str,
    port: u16,
    edits: &OptionEdits,
    options: &(dyn Fn(Option<Ipv4Addr>) -> StartOptions + Sync),
) -> Result<Peer> {
    let of_member = |member: &Member| {
        let in_network = match member.ip() {
            IpAddr::V4(ip) if is_in_test_network(ip) => Some(ip),
            _ => None,
        };
        let options = options(in_network)
            .name(crate::random_name(name))
            .own_dir(true)
            .ports([("db", port)]);
        // A recovery on a busy machine takes longer than the default allows.
        let options = options.wait_boot(WaitBoot::For(Duration::from_secs(60)));
        Ok(edits.0.iter().fold(options, |options, edit| edit(options)))
    };
    // Only the member of a cluster knows its address before it starts.
    let no_ports: [&str; 0] = [];
    let peers = crate::cluster(1, no_ports, of_member).await;
    Ok(peers.with_kind(ErrorKind::Start)?[0].clone())
}

pub(super) fn is_in_test_network(address: Ipv4Addr) -> bool {
    matches!(address.octets(), [198, 19, ..])
}

/// Lets a type with the field `peer` stand for that peer.
macro_rules! stands_for_peer {
    ($server:ty) => {
        impl $server {
            /// Returns the server's peer, for example for the list of a nemesis. Its port has the
            /// name `db`.
            pub fn peer(&self) -> crate::Peer {
                self.peer.clone()
            }
        }

        impl std::ops::Deref for $server {
            type Target = crate::Peer;

            fn deref(&self) -> &crate::Peer {
                &self.peer
            }
        }

        #[cfg(feature = "faults")]
        impl crate::Endpoints for $server {
            fn __endpoints(&self) -> Vec<(String, Option<crate::Endpoint>)> {
                self.peer.__endpoints()
            }
        }
    };
}

pub(super) use stands_for_peer;
