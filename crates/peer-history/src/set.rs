//! The checker for sets. A set must not lose elements, or contain elements that were never added.

use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::checker::{Budget, Checker, Finding, Op};
use super::durability::{self, Durability};
use super::operation::Operation;

/// How many invented elements a counterexample shows.
const LISTED: usize = 4;

/// Checks that each key is a set that neither loses nor invents elements.
///
/// Needs the feature `faults`.
///
/// The last read must begin after all acknowledged adds. That read, the reads that overlap it, and
/// all reads of `History::finally` must contain each element that was acknowledged or read before
/// they began. Other reads may be stale. No read may contain an element that was not added. Order
/// and duplicates do not matter; [`Log`](super::Log) checks those.
///
/// So a set suits eventually consistent stores. Without `History::finally`, the last read of
/// another client may be incomplete. The test then passes, and prints a warning that names the
/// client.
///
/// ```no_run
/// # use peer::history::{History, Set};
/// # async fn publish(message: u64) -> std::io::Result<()> { Ok(()) }
/// # async fn drain() -> std::io::Result<Vec<u64>> { Ok(Vec::new()) }
/// # async fn test() -> peer::Result {
/// let history = History::<Set<u64>>::new();
/// history.client(0).add("orders", 7, publish(7)).await;
/// history.client(0).read("orders", drain()).await;
/// history.check().await
/// # }
/// ```
#[derive(Debug)]
pub struct Set<T>(PhantomData<T>);

/// A request to a [`Set`]. The reply to a read contains the elements; the reply to an add is empty.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::history::{History, Set, SetInput};
/// History::<Set<u64>>::new()
///     .client(0)
///     .invoke("orders", SetInput::Add(7))
///     .fail("the queue is full");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SetInput<T> {
    /// Adds an element.
    Add(T),
    /// Returns all elements.
    Read,
}

impl<T: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static> Checker
    for Set<T>
{
    type Input = SetInput<T>;
    type Output = Vec<T>;
    type Rules = ();

    fn describe(input: &SetInput<T>, output: Option<&Vec<T>>) -> String {
        match (input, output) {
            (SetInput::Add(element), _) => format!("add {element:?}"),
            (SetInput::Read, Some(all)) if all.len() <= LISTED => format!("read → {all:?}"),
            (SetInput::Read, Some(all)) => format!("read → {} elements", all.len()),
            (SetInput::Read, None) => "read".to_owned(),
        }
    }

    fn changes(input: &SetInput<T>, _: Option<&Vec<T>>) -> bool {
        *input != SetInput::Read
    }

    fn observes(input: &SetInput<T>) -> bool {
        *input == SetInput::Read
    }

    fn check(operations: &[&Op<Self>], (): (), budget: Budget) -> Finding {
        let (mut adds, mut reads) = (Vec::new(), Vec::new());
        for (index, operation) in operations.iter().enumerate() {
            match &operation.input {
                SetInput::Add(element) => adds.push((index, element)),
                SetInput::Read => {
                    reads.extend(operation.output().map(|elements| (index, &elements[..])))
                }
            }
        }
        let set = Elements {
            operations,
            adds,
            reads,
        };
        set.invented()
            .unwrap_or_else(|| set.lost(budget.is_cut_short))
    }
}

/// The adds and the successful reads of a set, each with its index in `operations`.
struct Elements<'a, T> {
    operations: &'a [&'a Operation<SetInput<T>, Vec<T>>],
    adds: Vec<(usize, &'a T)>,
    reads: Vec<(usize, &'a [T])>,
}

impl<T: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static> Elements<'_, T> {
    fn invented(&self) -> Option<Finding> {
        let possible = self
            .adds
            .iter()
            .rev()
            .filter(|(add, _)| !self.operations[*add].has_failed());
        let since: HashMap<_, _> = possible
            .map(|(add, element)| (*element, self.operations[*add].begin))
            .collect();
        self.reads.iter().find_map(|&(read, elements)| {
            let is_invented = |element: &&T| {
                since
                    .get(element)
                    .is_none_or(|since| *since > self.operations[read].end)
            };
            let invented: Vec<&T> = elements.iter().filter(is_invented).take(LISTED).collect();
            (!invented.is_empty()).then(|| {
                let tried = self
                    .adds
                    .iter()
                    .filter(|(_, element)| invented.contains(element))
                    .take(LISTED);
                let mut clues = vec![(read, format!("contains {invented:?}"))];
                clues.extend(tried.map(|(add, _)| (*add, "is in the reply".to_owned())));
                Finding::Invalid {
                    what: "has elements that were not added".to_owned(),
                    clues,
                }
            })
        })
    }

    fn lost(&self, is_cut_short: bool) -> Finding {
        let reads = self
            .reads
            .iter()
            .map(|(read, elements)| (*read, elements.iter().collect()));
        let durability = Durability::new(self.operations, "elements", &self.adds, reads.collect());
        durability.check(is_cut_short).unwrap_or_else(|| {
            durability::unread::<Set<T>>(
                self.operations,
                |input| *input == SetInput::Read,
                "no read succeeded after the last add",
            )
        })
    }
}
