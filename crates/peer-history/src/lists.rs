//! The checker for transactions that read lists and append to them.
//!
//! It follows the method of Elle (Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from
//! Experimental Observations", 2020). Each appended value is unique, so a read reveals who wrote
//! the list, and in which order. `versions` derives that order, `reads` finds the anomalies of
//! single reads, `dependencies` lists which transaction must come before which, and `cycles` finds
//! dependencies that contradict each other.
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

use self::anomaly::Anomalies;
pub use self::transaction::{Isolation, Step};
use self::versions::Versions;
use super::checker::{Budget, Checker, CoverageGap, Finding, Op};

/// The estimated memory that the check needs for each transaction and for each step, in bytes.
const BYTES: usize = 400;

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
        search(transactions, isolation, budget).unwrap_or_else(Finding::Undecided)
    }
}

/// Returns the finding, or the reason why the history is undecided.
fn search(
    transactions: &[&Op<Lists>],
    isolation: Isolation,
    budget: Budget,
) -> Result<Finding, String> {
    if transactions
        .iter()
        .map(|transaction| (1 + transaction.input.len()) * BYTES)
        .sum::<usize>()
        > budget.bytes
    {
        return Err(
            "the check of the transactions needs more memory; raise `memory_limit`".to_owned(),
        );
    }
    let in_time = || match budget.deadline.remaining().is_zero() {
        true => Err("the check of the transactions ran out of time; raise `time_limit`".to_owned()),
        false => Ok(()),
    };
    let (versions, mut anomalies) = (Versions::of(transactions, &in_time)?, Anomalies::default());
    for list in &versions.lists {
        match in_time() {
            Err(_) if !anomalies.is_empty() => break,
            result => result?,
        }
        reads::check(&versions, list, isolation, &mut anomalies);
    }
    if anomalies.is_empty() {
        let dependencies = dependencies::all(&versions, isolation);
        in_time()?;
        match cycles::find(&dependencies, isolation) {
            Some(cycle) => anomalies.add_cycle(&versions, cycle),
            None => in_time()?,
        }
    }
    Ok(match anomalies.into_first(isolation) {
        Some(anomaly) => Finding::Anomalous(anomaly),
        None if versions.lists.iter().all(|list| list.order.is_empty()) => {
            Finding::ValidWithGaps(vec![CoverageGap::NothingRead])
        }
        None => Finding::Valid,
    })
}
