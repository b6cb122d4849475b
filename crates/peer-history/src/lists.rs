//! The checker for transactions that read lists and append to them.
//!
//! It follows the method of Elle (Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from
//! Experimental Observations", 2020). Each appended value is unique, so a read reveals who wrote
//! the list, and in which order. From that, the checker infers which transaction must come before
//! which. If those dependencies form a cycle, no order of the transactions satisfies them all.
//!
//! ```text
//! T1: read x → [], append y 1
//! T2: read y → [], append x 2
//! T3: read x → [2], read y → [1]
//!
//! T1 before T2    T1 read x without the 2 of T2    (read-write)
//! T2 before T1    T2 read y without the 1 of T1    (read-write)
//! T1 before T3    T3 read the 1 of T1              (write-read)
//! T2 before T3    T3 read the 2 of T2              (write-read)
//! ```
//!
//! T1 and T2 form a cycle, so this history is not serializable. The cycle is a write skew, which
//! snapshot isolation allows.
//!
//! The check has these phases:
//!
//! 1. `versions` derives the order of each key's values from its longest read.
//! 2. `reads` finds the anomalies that show within one key, such as the read of an aborted value.
//! 3. If there are none, `dependencies` lists which transaction must come before which.
//! 4. `cycles` finds a cycle of dependencies that the isolation level forbids.
//! 5. `anomaly` names and explains what was found.
//!
//! No established crate checks such histories. The checker infers dependencies, and never searches
//! for an order. So the order of appends that no read returned stays unknown: deciding it under
//! snapshot isolation needs a search. The final phase of a history reads all those appends.

mod anomaly;
#[cfg(test)]
mod brute_force;
mod cycles;
mod dependencies;
mod reads;
#[cfg(test)]
mod tests;
mod transaction;
mod versions;

use peer_base::util::timeouts::Deadline;

use self::anomaly::Anomalies;
use self::dependencies::Dependencies;
pub use self::transaction::{Isolation, Step};
use self::versions::Versions;
use super::checker::{Budget, Checker, CoverageGap, Finding, Op};

/// The estimated memory that the check needs for each transaction and for each step, in bytes.
const BYTES_PER_TRANSACTION_OR_STEP: usize = 400;

/// Checks the isolation of transactions that read lists of numbers, and append to them. Each list
/// starts empty.
///
/// Needs the feature `faults`.
///
/// The level is [`Isolation::Serializable`] unless `History::isolation` sets another one. A value
/// may be appended to a key only once, except by transactions that were aborted.
///
/// ```no_run
/// # use peer::{history::{History, Isolation, Lists, RequestError, Step}, prelude::*};
/// # async fn execute(steps: &[Step]) -> Result<Vec<Vec<u64>>, RequestError> { Ok(Vec::new()) }
/// # async fn test() -> peer::Result {
/// let history = History::<Lists>::new().isolation(Isolation::Snapshot);
/// let workload = history.clients(8, async |client| {
///     let steps = client.steps(1..=4);
///     client.transact(&steps, execute(&steps)).await;
/// });
/// workload.lasting(Duration::from_secs(5)).await?;
/// history.check().await
/// # }
/// ```
///
/// [`Isolation`] lists the anomalies that the check finds. End the test with `History::finally`. At
/// a level without real-time order, an append that the server has lost looks like one that no
/// transaction happened to read. At both snapshot levels, only a read reveals a conflict between
/// two appends whose transactions did not read the key.
///
/// The check needs no search, so its time and memory grow in proportion to the history.
#[derive(Debug)]
pub struct Lists(());

impl Checker for Lists {
    type Input = Vec<Step>;
    type Output = Vec<Vec<u64>>;
    type Rules = Isolation;

    const SPANS_KEYS: bool = true;

    fn keys(operation: &Op<Self>) -> Vec<&str> {
        operation.input.iter().map(Step::key).collect()
    }

    fn written_keys(operation: &Op<Self>) -> Vec<&str> {
        let appends = operation.input.iter().filter(|step| !step.is_read());
        appends.map(Step::key).collect()
    }

    fn keys_of_missing_parts<'a>(earlier: &'a [Op<Self>], reads: &[Op<Self>]) -> Vec<&'a str> {
        transaction::keys_of_missing_appends(earlier, reads)
    }

    fn describe(steps: &Vec<Step>, lists: Option<&Vec<Vec<u64>>>) -> String {
        transaction::describe(steps, lists.map_or(&[], Vec::as_slice))
    }

    fn observes(steps: &Vec<Step>) -> bool {
        steps.iter().any(Step::is_read)
    }

    fn changes(steps: &Vec<Step>, _: Option<&Vec<Vec<u64>>>) -> bool {
        !steps.iter().all(Step::is_read)
    }

    fn check(transactions: &[&Op<Self>], isolation: Isolation, budget: Budget) -> Finding {
        check_isolation(transactions, isolation, budget).unwrap_or_else(Finding::Undecided)
    }
}

/// Returns the finding, or the reason why the history is undecided.
fn check_isolation(
    transactions: &[&Op<Lists>],
    isolation: Isolation,
    budget: Budget,
) -> Result<Finding, String> {
    check_memory_limit(transactions, budget.bytes)?;
    let versions = Versions::new(transactions, &|| check_time_limit(budget.deadline))?;

    let mut anomalies = Anomalies::default();
    for list in &versions.lists {
        if let Err(out_of_time) = check_time_limit(budget.deadline) {
            if anomalies.is_empty() {
                return Err(out_of_time);
            }
            // An anomaly decides the verdict, even if the other keys stay unchecked.
            break;
        }
        reads::check(&versions, list, isolation, &mut anomalies);
    }

    // Dependencies can be inferred only from reads that agree with each other.
    if anomalies.is_empty() {
        let dependencies = Dependencies::infer(&versions, isolation);
        check_time_limit(budget.deadline)?;

        match cycles::find(&dependencies, isolation) {
            Some(cycle) => anomalies.add_cycle(&versions, &cycle),
            None => check_time_limit(budget.deadline)?,
        }
    }

    if let Some(anomaly) = anomalies.into_first(isolation, budget.passed_over) {
        return Ok(Finding::Anomalous(anomaly));
    }
    if versions.lists.iter().all(|list| list.order.is_empty()) {
        return Ok(Finding::ValidWithGaps(vec![CoverageGap::NothingRead]));
    }
    Ok(Finding::Valid)
}

fn check_memory_limit(transactions: &[&Op<Lists>], max_bytes: usize) -> Result<(), String> {
    let steps: usize = transactions
        .iter()
        .map(|transaction| transaction.input.len())
        .sum();
    let needed_bytes = (transactions.len() + steps) * BYTES_PER_TRANSACTION_OR_STEP;
    if needed_bytes > max_bytes {
        return Err(
            "the check of the transactions needs more memory; raise `memory_limit`".to_owned(),
        );
    }
    Ok(())
}

fn check_time_limit(deadline: Deadline) -> Result<(), String> {
    if deadline.remaining().is_zero() {
        return Err("the check of the transactions ran out of time; raise `time_limit`".to_owned());
    }
    Ok(())
}
