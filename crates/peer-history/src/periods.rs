//! Sums up the throughput and the latency of a history over time.

use std::time::Duration;

use peer_base::diag::history_evidence::WorkloadPeriod;

use super::operation::{Operation, Outcome};

const MAX_PERIODS: usize = 200;

/// The average number of operations in a period, below which a rate would be mostly noise.
const MIN_OPERATIONS_PER_PERIOD: usize = 10;

/// Divides the time of `operations` into equal periods, and counts each operation in the period in
/// which it ended. `offset` is added to all times. The operations must be sorted by start time.
pub fn periods<I, O>(operations: &[Operation<I, O>], offset: Duration) -> Vec<WorkloadPeriod> {
    let ended = operations
        .iter()
        .filter(|operation| operation.is_ok() || operation.is_error());
    let Some(end) = ended.clone().map(|operation| operation.end).max() else {
        return Vec::new();
    };
    let begin = operations[0].begin;

    let count = (ended.clone().count() / MIN_OPERATIONS_PER_PERIOD).clamp(1, MAX_PERIODS);
    // With the extra nanosecond, the last operation ends inside the last period, and the length is
    // never zero.
    let length = (end - begin) / count as u32 + Duration::from_nanos(1);

    let mut tallies = vec![Tally::default(); count];
    for operation in ended {
        let index = (operation.end - begin).as_nanos() / length.as_nanos();
        tallies[index as usize].add(operation);
    }

    tallies
        .into_iter()
        .enumerate()
        .map(|(index, tally)| tally.into_period(begin + offset + length * index as u32, length))
        .collect()
}

/// The operations that ended in one period.
#[derive(Clone, Default)]
struct Tally {
    /// The latency of each successful operation.
    latencies: Vec<Duration>,
    failed: usize,
    unknown: usize,
}

impl Tally {
    fn add<I, O>(&mut self, operation: &Operation<I, O>) {
        match operation.outcome {
            Outcome::Ok(_) => self.latencies.push(operation.end - operation.begin),
            Outcome::Fail(_) => self.failed += 1,
            Outcome::Unknown(_) => self.unknown += 1,
        }
    }

    fn into_period(mut self, begin: Duration, length: Duration) -> WorkloadPeriod {
        self.latencies.sort_unstable();
        WorkloadPeriod {
            at: begin,
            took: length,
            ok: self.latencies.len(),
            fail: self.failed,
            unknown: self.unknown,
            median: self.latencies.get(self.latencies.len() / 2).copied(),
            slowest: self.latencies.last().copied(),
        }
    }
}
