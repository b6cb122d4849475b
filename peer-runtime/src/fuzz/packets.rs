//! The frames that nodes send to the switch of a network.

use std::time::{Duration, Instant};

use crate::net::switched::rule::{Effect, Rule};
use crate::net::switched::subnet::Subnet;
use crate::net::switched::switch::forwarder::Forwarder;
use crate::net::switched::switch::frame::Headers;

/// No frame of host 1 crosses the cut to host 3, and host 2 receives frames unchanged.
pub fn packets(frame: &[u8]) -> bool {
    let mut forwarder = Forwarder::new(Subnet(1), 0);
    forwarder.hosts = [1, 2, 3].into();
    let slow = Effect { jitter: Some(Duration::from_secs(1)), rate: Some(1), ..Effect::default() };
    for (other, port, effect) in [(3, None, Effect::cut()), (2, Some(80), slow)] {
        forwarder.inject(Rule { sides: vec![[1].into(), [other].into()], port, effect, ..Rule::default() });
    }
    let mut transmit = |host, sent: &[u8]| {
        assert!(host == 1 && Headers::of(sent).is_some() || host == 2 && sent == frame);
        true
    };
    forwarder.receive(1, frame, Instant::now(), &mut transmit);
    let Some(headers) = Headers::of(frame) else { return false };
    forwarder.reset(1, headers.source, headers.destination, &mut transmit);
    forwarder.receive(1, frame, Instant::now(), &mut transmit);
    while let Some(at) = forwarder.next_arrival() {
        forwarder.release(at, &mut transmit);
    }
    true
}

/// TCP segments to each host, and to all.
#[cfg(test)]
pub(super) fn seeds() -> Vec<Vec<u8>> {
    let at = |host| std::net::SocketAddrV4::new(Subnet(1).ip(host), 80);
    [2, 3, 255].map(|to| crate::net::switched::switch::frame::segment(at(1), at(to), None)).into()
}
