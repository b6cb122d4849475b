//! Kills origins while they start a container, a pod or a job.
//!
//! `HOSTS_ROUNDS` sets how many, and `HOSTS_SEED` chooses other delays. Many rounds need
//! `PEER_TIMETRAP_FACTOR`.

use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use support::DEADLINE;
use support::hosts::HostSpec;

use super::origin::Origin;

/// Begins the line about a container, a pod or a job that is left. Nothing else reports it for a
/// killed origin.
pub(super) const NOT_REMOVED: &str = "cannot remove";

pub(super) fn seeded_rng() -> StdRng {
    let seed = std::env::var("HOSTS_SEED").map_or(1, |seed| seed.parse().unwrap());
    StdRng::seed_from_u64(seed)
}

/// The value of `HOSTS_ROUNDS`.
pub(super) fn requested_rounds() -> Option<usize> {
    let rounds = std::env::var("HOSTS_ROUNDS").ok()?;
    Some(rounds.parse().unwrap())
}

/// Kills one origin after its start, and others at random times during theirs. `list` returns what
/// they have created.
#[expect(
    clippy::disallowed_methods,
    reason = "the moment of a kill is the input of these tests"
)]
pub(super) async fn nothing_remains(host: &HostSpec, list: impl Fn() -> String) -> peer::Result {
    let began = Instant::now();
    let first = Origin::start(host)?;
    let start_time = began.elapsed();
    assert_ne!(list(), "", "the list misses the host of a running node");
    first.kill();

    let rounds = requested_rounds().unwrap_or(8);
    peer::comment(format!("{rounds} kills; a start took {start_time:.1?}"));
    let mut rng = seeded_rng();
    for _ in 1..rounds {
        let origin = Origin::spawn(host)?;
        tokio::time::sleep(start_time.mul_f64(rng.random())).await;
        let ran = origin.kill();
        assert_eq!(ran.code, None, "it ended before the kill:\n{}", ran.text());
        assert!(!ran.stderr.contains(NOT_REMOVED), "{}", ran.text());
    }

    // No event says that nothing more is being created.
    tokio::time::sleep(Duration::from_secs(3)).await;
    becomes_empty(list).await
}

pub(super) async fn becomes_empty(list: impl Fn() -> String) -> peer::Result {
    let is_empty = async || {
        let left = list();
        if left.is_empty() { Ok(()) } else { Err(left) }
    };
    Ok(peer::eventually(DEADLINE, is_empty).await?)
}
