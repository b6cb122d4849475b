//! Decides when the origin pings a node to find out whether its TCP connection is still open.
//!
//! A node whose console has closed may be closing all of its descriptors. The origin would not notice that without a
//! ping, because the node's blocked `read` keeps the socket open until a message arrives. A reply proves nothing about
//! a later moment: the node closes one descriptor after another, and can reply before it gets to the socket.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum LinkProbe {
    /// The console is open.
    #[default]
    Needless,
    /// The console has closed, and no ping is unanswered.
    Idle,
    Unanswered,
    /// The origin has seen the end of the connection. No reply can come, and none is needed.
    Ended,
}

impl LinkProbe {
    pub(super) fn console_closed(&mut self) {
        if *self == Self::Needless {
            *self = Self::Idle;
        }
    }

    /// Calls `send` if a ping is useful. `send` returns whether it has sent the ping.
    pub(super) fn ping(&mut self, send: impl FnOnce() -> bool) {
        if matches!(self, Self::Idle | Self::Unanswered) {
            *self = if send() { Self::Unanswered } else { Self::Idle };
        }
    }

    pub(super) fn answered(&mut self) {
        if *self == Self::Unanswered {
            *self = Self::Idle;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_without_a_console_is_asked_again_after_a_reply() {
        let mut probe = LinkProbe::default();
        probe.answered();
        probe.ping(|| panic!("the console is open"));
        probe.console_closed();
        for _ in 0..2 {
            probe.ping(|| true);
            assert_eq!(probe, LinkProbe::Unanswered);
            probe.answered();
            assert_eq!(probe, LinkProbe::Idle);
        }
    }

    #[test]
    fn no_reply_is_awaited_after_the_end_of_the_connection() {
        let mut probe = LinkProbe::Ended;
        probe.console_closed();
        probe.answered();
        probe.ping(|| true);
        assert_eq!(probe, LinkProbe::Ended);
    }
}
