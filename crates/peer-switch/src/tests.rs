//! Tests of the forwarder, with a simulated clock.

use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

use crate::forwarder::{Forwarder, MAX_DELAYED_BYTES};
use crate::frame::{self, Headers, PACKET_OFFSET};
use crate::protocol::Counts;
use crate::rule::{Effect, Rule};
use crate::subnet::Subnet;

const SUBNET: Subnet = Subnet(1);
const MS: Duration = Duration::from_millis(1);
const PACKET_BYTES: usize = 1000;

/// Sends a packet every millisecond. Returns the packet number and time of each arrival, and the
/// link's counters.
fn run(seed: u64, effects: &[Effect], packets: u16) -> (Vec<(u16, Duration)>, Counts) {
    run_with_ports(seed, effects.iter().map(|effect| (None, *effect)), packets)
}

/// Like `run`, but each rule can be limited to a port. Each packet uses its packet number as its
/// port.
fn run_with_ports(
    seed: u64,
    rules: impl IntoIterator<Item = (Option<u16>, Effect)>,
    packets: u16,
) -> (Vec<(u16, Duration)>, Counts) {
    let mut forwarder = Forwarder::new(SUBNET, seed);
    forwarder.members = [1, 2].into();
    for (port, effect) in rules {
        forwarder.inject(Rule {
            sides: vec![[1].into(), [2].into()],
            port,
            effect,
            ..Rule::default()
        });
    }

    let start = Instant::now();
    let mut unsent = (0..packets).peekable();
    let mut arrived = Vec::new();
    loop {
        // The clock jumps to the next event.
        let next_send = unsent.peek().map(|&number| start + MS * number.into());
        let Some(now) = next_send.into_iter().chain(forwarder.next_arrival()).min() else {
            break;
        };

        let mut transmit = |_, frame: &[u8]| {
            arrived.push((Headers::parse(frame).unwrap().source.port(), now - start));
            true
        };
        forwarder.release(now, &mut transmit);
        if next_send == Some(now) {
            let number = unsent.next().unwrap();
            forwarder.receive(1, &numbered_frame(number), now, &mut transmit);
        }
    }
    (arrived, forwarder.traffic().pairs[&(1, 2)])
}

/// Builds a frame from member 1 to member 2, with `number` as both ports.
fn numbered_frame(number: u16) -> Vec<u8> {
    let from = SocketAddrV4::new(SUBNET.ip(1), number);
    let to = SocketAddrV4::new(SUBNET.ip(2), number);
    let mut frame = frame::build_segment(from, to, frame::Segment::Syn);
    frame.resize(PACKET_OFFSET + PACKET_BYTES, 0);
    frame
}

fn delay(delay: Duration) -> Effect {
    Effect {
        delay: Some(delay),
        ..Effect::default()
    }
}

#[test]
fn a_seed_repeats_the_losses() {
    let loss = [Effect {
        loss: Some(0.3),
        ..Effect::default()
    }];
    let (arrived, counts) = run(7, &loss, 10_000);
    assert!(
        counts.dropped.abs_diff(3000) < 150 && counts.passed == arrived.len() as u64,
        "{counts:?}"
    );
    assert_eq!(run(7, &loss, 10_000).0, arrived);
    assert_ne!(run(8, &loss, 10_000).0, arrived);
}

#[test]
fn faults_add_up_and_the_newer_value_counts() {
    let effects = [
        delay(MS * 90),
        Effect {
            duplicate: Some(1.0),
            ..Effect::default()
        },
        delay(MS * 20),
    ];
    assert_eq!(
        run(0, &effects, 2).0,
        [(0, MS * 20), (0, MS * 20), (1, MS * 21), (1, MS * 21)]
    );
}

#[test]
fn jitter_stays_in_its_range_and_keeps_the_order() {
    let jitter = Effect {
        jitter: Some(MS * 2),
        ..delay(MS * 20)
    };
    let (arrived, _) = run(1, &[jitter], 1000);
    assert!(arrived.len() == 1000 && arrived.is_sorted());
    let delays = || {
        arrived
            .iter()
            .map(|(number, at)| (*at - MS * u32::from(*number)).as_millis())
    };
    assert_eq!((delays().min(), delays().max()), (Some(18), Some(21)));
}

#[test]
fn reordered_frames_are_overtaken() {
    let reorder = Effect {
        reorder: Some(0.1),
        ..Effect::default()
    };
    let (arrived, _) = run(1, &[reorder], 1000);
    let overtaken = arrived
        .windows(2)
        .filter(|pair| pair[0].0 > pair[1].0)
        .count();
    assert!(
        arrived.len() == 1000 && (70..130).contains(&overtaken),
        "{overtaken}"
    );
}

#[test]
fn a_rate_spaces_frames_and_drops_the_excess() {
    let rate = Effect {
        rate: Some(500_000),
        ..Effect::default()
    };
    let (arrived, counts) = run(0, &[rate], 2000);
    assert!(
        arrived
            .windows(2)
            .all(|pair| pair[1].1 - pair[0].1 == MS * 2)
    );
    assert_eq!(
        counts,
        Counts {
            passed: 1100,
            dropped: 900,
            overload: 0
        }
    );
}

#[test]
fn a_flood_behind_a_delay_is_bounded_and_counted_apart() {
    let (arrived, counts) = run(0, &[delay(MS * 100_000)], 40_000);
    assert!(arrived.len() * PACKET_BYTES < MAX_DELAYED_BYTES);
    assert_eq!(
        (counts.dropped, counts.overload as usize),
        (0, 40_000 - arrived.len())
    );
}

#[test]
fn the_delay_or_rate_of_one_port_holds_back_no_other_port() {
    let rate = |rate| Effect {
        rate: Some(rate),
        ..Effect::default()
    };
    let jitter = Effect {
        jitter: Some(MS),
        ..Effect::default()
    };
    for (all, slow) in [(jitter, delay(MS * 5000)), (rate(10_000_000), rate(200))] {
        let (arrived, _) = run_with_ports(0, [(None, all), (Some(0), slow)], 3);
        assert!(
            matches!(arrived[..], [(1, _), (2, second), (0, _)] if second < MS * 5),
            "{arrived:?}"
        );
    }
}
