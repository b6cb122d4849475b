//! Follows the connections of one node from look to look, and from skip to skip.

use std::collections::HashMap;
use std::net::SocketAddr;

use peer_base::os::copy_descriptor;

use super::exchange::{Awaited, ConnectionState, Decision, Observation, Reply, ReplyLimits};
use super::server_record::ServerRecord;
use super::sockets::{Destination, NodeSockets, Socket, SocketKind};
use super::tcp;
use super::wake_ups::{WakeUpWatch, WakeUps};
use crate::formula::Nanos;
use crate::os::socket::{TcpCounters, TcpPhase};

#[derive(Default)]
pub(crate) struct ConnectionWatch {
    /// The addresses at which the origin accepts the node's control connection. The node only
    /// answers there.
    pub(crate) control_addresses: Vec<SocketAddr>,
    /// The addresses of the outside servers that have got a record since the owner last took them.
    pub(crate) new_outside_servers: Vec<SocketAddr>,
    /// The node's sockets at the last look, by inode.
    connections: HashMap<u64, Connection>,
    /// The record of each outside server, by its description.
    servers: HashMap<String, ServerRecord>,
    /// The record of the data on its way to other skipping nodes.
    transit: ServerRecord,
    /// Created for the first UDP or Unix socket.
    wake_ups: Option<WakeUpWatch>,
}

#[derive(Default)]
struct Connection {
    state: ConnectionState,
    /// The description of the outside server, if the connection leads to one.
    server: Option<String>,
    /// The counters of a TCP socket at the last look.
    counters: TcpCounters,
    /// Whether the last look found a TCP socket that was not connected yet.
    was_connecting: bool,
    /// Whether the last look found a Unix socket whose server had yet to read its data.
    had_unread_output: bool,
}

/// The result of one look at a node's connections.
#[derive(Default)]
pub(crate) struct WatchResult {
    /// The strongest reason to wait, if there is any.
    pub(crate) awaited: Option<Awaited>,
    /// Whether the node has sent data since the last look.
    pub(crate) has_sent: bool,
    /// A server whose reply is no longer awaited, and for how long it was.
    pub(crate) missed: Option<(String, Nanos)>,
    /// A server for which the run has no time left, and whether it answers promptly.
    pub(crate) out_of_time: Option<(String, bool)>,
}

impl ConnectionWatch {
    pub(crate) fn begin_skip(&mut self) {
        self.transit.begin_skip();
        for record in self.servers.values_mut() {
            record.begin_skip();
        }
    }

    /// Looks at the sockets of the node that has this index in `sockets`.
    pub(crate) fn look(
        &mut self,
        sockets: &NodeSockets,
        node_index: usize,
        limits: ReplyLimits,
        now: Nanos,
    ) -> WatchResult {
        let own_sockets = sockets.of_node(node_index);
        let wake_ups = self.take_wake_ups(own_sockets);
        let mut known = std::mem::take(&mut self.connections);
        let mut result = WatchResult::default();

        for socket in own_sockets {
            let remote = socket.kind.remote_address();
            if remote.is_some_and(|remote| self.control_addresses.contains(&remote)) {
                continue;
            }

            let mut connection = known.remove(&socket.inode).unwrap_or_default();
            let destination = sockets.destination(socket);
            let seen = connection.observe(socket, &destination, sockets, &wake_ups);
            result.has_sent |= seen.sent > 0 && destination != Destination::OutsideClient;

            let (name, record) = match destination {
                Destination::OutsideServer(name) => {
                    if let Some(remote) = remote
                        && !self.servers.contains_key(&name)
                    {
                        self.new_outside_servers.push(remote);
                    }
                    connection.server = Some(name.clone());
                    let record = self.servers.entry(name.clone()).or_default();
                    (name, record)
                }
                Destination::Inside | Destination::OutsideClient => {
                    (String::new(), &mut self.transit)
                }
            };
            connection.state.observe(seen, record, now);
            match connection.state.decide(record, limits, now) {
                Decision::GoOn => {}
                Decision::Wait(awaited) => result.awaited = result.awaited.max(Some(awaited)),
                Decision::Miss { waited } => result.missed = Some((name, waited)),
                Decision::OutOfTime { is_prompt } => result.out_of_time = Some((name, is_prompt)),
            }
            self.connections.insert(socket.inode, connection);
        }

        for mut closed in known.into_values() {
            if let Some(record) = closed.server.and_then(|name| self.servers.get_mut(&name)) {
                closed.state.close(record, now);
            }
        }
        result
    }

    /// Begins to watch the new UDP and Unix sockets, and returns the wake-ups of all such sockets.
    fn take_wake_ups(&mut self, sockets: &[Socket]) -> WakeUps {
        for socket in sockets {
            let has_no_counters = matches!(
                socket.kind,
                SocketKind::Udp { .. } | SocketKind::UnixClient { .. }
            );
            if !has_no_counters || self.connections.contains_key(&socket.inode) {
                continue;
            }

            if self.wake_ups.is_none() {
                self.wake_ups = WakeUpWatch::new().ok();
            }
            if let Some(watch) = &self.wake_ups
                && let Ok(file) = copy_descriptor(socket.pid, socket.fd)
            {
                // This fails if the node has just closed the socket.
                let _ = watch.add(&file, socket.inode);
            }
        }

        self.wake_ups
            .as_ref()
            .map(WakeUpWatch::take)
            .unwrap_or_default()
    }
}

impl Connection {
    fn observe(
        &mut self,
        socket: &Socket,
        destination: &Destination,
        sockets: &NodeSockets,
        wake_ups: &WakeUps,
    ) -> Observation {
        let is_request = matches!(destination, Destination::OutsideServer(_));

        let mut seen = match socket.kind {
            SocketKind::TcpListener(_) => return NOTHING,
            SocketKind::Tcp { counters, .. } if counters.phase == TcpPhase::Connecting => {
                return self.observe_connecting();
            }
            SocketKind::Tcp {
                local,
                remote,
                counters,
            } => {
                if std::mem::take(&mut self.was_connecting) {
                    self.state = ConnectionState::Idle;
                }
                let before = std::mem::replace(&mut self.counters, counters);
                if let Some(other_end) = remote.and_then(|remote| sockets.other_end(local, remote))
                {
                    return tcp::observe_transit(&before, &counters, other_end);
                }
                tcp::observe_request(&before, &counters, self.state.is_reply_missing())
            }
            SocketKind::Udp { .. } => observe_wake_ups(socket.inode, wake_ups, false),
            SocketKind::UnixClient {
                has_unread_output, ..
            } => {
                let mut seen = observe_wake_ups(socket.inode, wake_ups, has_unread_output);
                let was_unread = std::mem::replace(&mut self.had_unread_output, has_unread_output);
                if has_unread_output && !was_unread {
                    // The wake-up comes only when the server has read the data.
                    seen.sent = 1;
                }
                seen
            }
        };

        if !is_request {
            seen.reply = Reply::Complete;
        }
        seen
    }

    fn observe_connecting(&mut self) -> Observation {
        let is_new = !std::mem::replace(&mut self.was_connecting, true);
        Observation {
            sent: is_new.into(),
            reply: Reply::Doubtful,
            ..NOTHING
        }
    }
}

const NOTHING: Observation = Observation {
    sent: 0,
    has_received: false,
    reply: Reply::Complete,
    age: 0,
};

/// Observes a socket without counters. A wake-up of its writers hides one of its readers, so after
/// a request nothing tells whether the reply has come, unless the server has yet to read the
/// request.
fn observe_wake_ups(inode: u64, wake_ups: &WakeUps, is_request_unread: bool) -> Observation {
    let has_sent = wake_ups.sent.contains(&inode);
    let reply = if is_request_unread {
        Reply::Missing
    } else if has_sent {
        Reply::Unknown
    } else {
        Reply::Begun
    };
    Observation {
        sent: has_sent.into(),
        has_received: wake_ups.sent_or_received.contains(&inode),
        reply,
        age: 0,
    }
}
