//! Decides when the origin pings a node to find out whether its TCP connection is still open.
//!
//! A node whose console has closed may be closing all of its descriptors. The origin would not
//! notice that without a ping, because the node's blocked `read` keeps the socket open until a
//! message arrives. A reply proves nothing about a later moment: the node closes one descriptor
//! after another, and can reply before it gets to the socket.
//!
//! A ping for this purpose is a *probe*. The other pings are heartbeats.

#[derive(Debug, Default)]
pub(crate) struct LinkProbe {
    has_lost_console: bool,
    has_connection_ended: bool,
    /// Pings have no numbers, but the node answers them in order. So both counts include
    /// heartbeats.
    pings_sent: u64,
    pongs_received: u64,
    /// The value of `pings_sent` after the last probe. That many pongs include its answer.
    pongs_needed: u64,
}

impl LinkProbe {
    pub(crate) fn on_console_closed(&mut self) {
        self.has_lost_console = true;
    }

    /// Records that no reply can come any more, because the connection has ended or the node has
    /// said goodbye.
    pub(crate) fn on_connection_ended(&mut self) {
        self.has_connection_ended = true;
    }

    /// Calls `send_ping` if the console has closed while the connection still seems open.
    /// `send_ping` returns whether it has sent a ping.
    pub(crate) fn probe(&mut self, send_ping: impl FnOnce() -> bool) {
        if !self.has_lost_console || self.has_connection_ended {
            return;
        }

        let has_sent_ping = send_ping();
        if has_sent_ping {
            self.on_ping_sent();
            self.pongs_needed = self.pings_sent;
        }
    }

    pub(crate) fn on_ping_sent(&mut self) {
        self.pings_sent += 1;
    }

    pub(crate) fn on_pong(&mut self) {
        self.pongs_received += 1;
    }

    /// Whether the last probe is unanswered, so that it is not known yet if the connection is open.
    pub(crate) fn is_awaiting_reply(&self) -> bool {
        !self.has_connection_ended && self.pongs_received < self.pongs_needed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_console_is_asked_again_after_a_reply() {
        let mut link = LinkProbe::default();
        link.probe(|| panic!("the console is open"));
        link.on_console_closed();
        for _ in 0..2 {
            link.probe(|| true);
            assert!(link.is_awaiting_reply());
            link.on_pong();
            assert!(!link.is_awaiting_reply());
        }
    }

    #[test]
    fn only_the_reply_to_the_last_probe_ends_the_doubt() {
        let mut link = LinkProbe::default();
        link.on_ping_sent();
        link.on_console_closed();
        link.probe(|| true);
        link.probe(|| true);
        link.on_ping_sent();

        let mut awaits_after_pong = Vec::new();
        for _ in 0..3 {
            link.on_pong();
            awaits_after_pong.push(link.is_awaiting_reply());
        }
        assert_eq!(awaits_after_pong, [true, true, false]);
    }

    #[test]
    fn no_reply_is_awaited_after_the_end() {
        let mut link = LinkProbe::default();
        link.on_console_closed();
        link.probe(|| true);
        link.on_connection_ended();
        link.probe(|| panic!("no reply can come"));
        assert!(!link.is_awaiting_reply());
    }
}
