//! Sums up the throughput and the latency of a history over time.

use std::time::Duration;

use peer_base::diag::history_evidence::WorkloadPeriod;

use super::operation::{Operation, Outcome};

/// The maximum number of periods.
const MOST: usize = 200;
/// The average number of operations in a period, below which a rate would be mostly noise.
const FEWEST_OPERATIONS: usize = 10;

/// Divides the time of `all` into equal periods, and counts each operation where it ended. `offset`
/// is added to all times. The operations must be sorted by start time.
pub fn periods<I, O>(all: &[Operation<I, O>], offset: Duration) -> Vec<WorkloadPeriod> {
    let ended = || {
        all.iter()
            .filter(|operation| operation.is_ok() || operation.is_error())
    };
    let Some((first, end)) = all
        .first()
        .zip(ended().map(|operation| operation.end).max())
    else {
        return Vec::new();
    };
    let count = (ended().count() / FEWEST_OPERATIONS).clamp(1, MOST);
    let took = (end - first.begin) / count as u32 + Duration::from_nanos(1);
    let period = |number| WorkloadPeriod {
        at: first.begin + offset + took * number as u32,
        took,
        ..WorkloadPeriod::default()
    };
    let mut periods: Vec<_> = (0..count)
        .map(|number| (period(number), Vec::new()))
        .collect();
    for operation in ended() {
        let (period, latencies) =
            &mut periods[((operation.end - first.begin).as_nanos() / took.as_nanos()) as usize];
        match operation.outcome {
            Outcome::Ok(_) => latencies.push(operation.end - operation.begin),
            Outcome::Fail(_) => period.fail += 1,
            Outcome::Unknown(_) => period.unknown += 1,
        }
    }
    let with_latencies = |(period, mut latencies): (WorkloadPeriod, Vec<Duration>)| {
        latencies.sort_unstable();
        let (median, slowest) = (
            latencies.get(latencies.len() / 2).copied(),
            latencies.last().copied(),
        );
        WorkloadPeriod {
            ok: latencies.len(),
            median,
            slowest,
            ..period
        }
    };
    periods.into_iter().map(with_latencies).collect()
}
