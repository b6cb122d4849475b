//! Fuzzes the network switch with the frames that nodes send to it.

use std::time::{Duration, Instant};

use peer_switch::forwarder::{Forwarder, PROBES};
use peer_switch::frame::Headers;
use peer_switch::rule::{Effect, Rule};
use peer_switch::subnet::Subnet;

/// Sends a frame from member 1. Checks that it never reaches member 3, which is cut off, and that
/// member 2 receives it unchanged.
pub fn packets(frame: &[u8]) -> bool {
    let mut forwarder = forwarder_with_faults();
    let mut transmit = |member, sent: &[u8]| {
        // Member 1 may get frames that the switch has made, which must be well-formed.
        assert!((member == 1 && Headers::parse(sent).is_some()) || (member == 2 && sent == frame));
        true
    };

    forwarder.receive(1, frame, Instant::now(), &mut transmit);
    let Some(headers) = Headers::parse(frame) else {
        return false;
    };

    // Reset the connection of the frame, send it again, and deliver all delayed frames.
    forwarder.begin_reset(
        1,
        headers.source,
        headers.destination,
        PROBES[0],
        &mut transmit,
    );
    forwarder.receive(1, frame, Instant::now(), &mut transmit);
    while let Some(at) = forwarder.next_arrival() {
        forwarder.release(at, &mut transmit);
    }
    true
}

/// Creates a switch in which member 1 is cut off from member 3, and has a slow link to port 80 of
/// member 2.
fn forwarder_with_faults() -> Forwarder {
    let mut forwarder = Forwarder::new(Subnet(1), 0);
    forwarder.members = [1, 2, 3].into();

    forwarder.inject(Rule {
        sides: vec![[1].into(), [3].into()],
        effect: Effect::cut(),
        ..Rule::default()
    });
    forwarder.inject(Rule {
        sides: vec![[1].into(), [2].into()],
        port: Some(80),
        effect: Effect {
            jitter: Some(Duration::from_secs(1)),
            rate: Some(1),
            ..Effect::default()
        },
        ..Rule::default()
    });
    forwarder
}

/// Returns TCP segments addressed to member 2, to member 3, and to the broadcast address.
#[cfg(test)]
pub(super) fn seeds() -> Vec<Vec<u8>> {
    use peer_switch::frame::{Segment, build_segment};
    let at = |member| std::net::SocketAddrV4::new(Subnet(1).ip(member), 80);
    [2, 3, 255]
        .map(|to| build_segment(at(1), at(to), Segment::Syn))
        .into()
}
