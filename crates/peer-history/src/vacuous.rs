//! Recognizes a history that has no wrong reply only because too few of its operations succeeded.

use std::mem::discriminant;

use super::checker::{Checker, Op, is_acknowledged_change};
use super::explain;
use super::numbering::group_by_key;

/// At least one out of this many operations must succeed, which is 5%.
const MAX_ATTEMPTS_PER_SUCCESS: usize = 20;

/// Returns the reason why the history proves nothing, or `None` if enough operations succeeded.
pub(super) fn find_reason<C: Checker>(operations: &[Op<C>]) -> Option<String> {
    if operations.is_empty() {
        return Some("the history has no operations".to_owned());
    }

    // The final phase reads every key until it succeeds, so its operations say nothing about the
    // workload.
    let workload: Vec<&Op<C>> = operations
        .iter()
        .filter(|operation| !operation.is_final)
        .collect();

    too_few_successes::<C>(&workload, "operations")
        .or_else(|| too_few_successes_of_one_kind::<C>(&workload))
        .or_else(|| no_successful_read::<C>(operations))
        .or_else(|| no_acknowledged_change::<C>(operations))
}

/// Returns a reason if too few of `operations` succeeded. The reason calls them `noun`.
fn too_few_successes<C: Checker>(operations: &[&Op<C>], noun: &str) -> Option<String> {
    let count = operations.len();
    let successes = operations
        .iter()
        .filter(|operation| operation.is_ok())
        .count();
    if successes * MAX_ATTEMPTS_PER_SUCCESS >= count {
        return None;
    }

    // Take the example from the middle of the history. The last operations are not typical,
    // because the end of the workload cut them off.
    let example = operations[count / 2..]
        .iter()
        .find(|operation| !operation.is_ok())?;
    Some(format!(
        "the history proves nothing: {successes} of {count} {noun} succeeded\nfor example: {}",
        explain::describe_in_full::<C>(example)
    ))
}

/// Applies the minimum rate of successes to each kind of request that was tried often enough.
fn too_few_successes_of_one_kind<C: Checker>(workload: &[&Op<C>]) -> Option<String> {
    // The kind of a request is its enum variant. Requests that are no enum, such as transactions,
    // differ only in whether they may change the state.
    let kinds = group_by_key(workload.iter().copied(), |operation| {
        let input = &operation.input;
        (discriminant(input), C::changes(input, None))
    });

    kinds
        .iter()
        .filter(|kind| kind.len() >= MAX_ATTEMPTS_PER_SUCCESS)
        .find_map(|kind| too_few_successes::<C>(kind, "operations of one kind"))
}

/// Returns a reason if no reply shows anything about the state.
fn no_successful_read<C: Checker>(operations: &[Op<C>]) -> Option<String> {
    // For a user's model, `observes` is true of every request. So if the model says which requests
    // are reads, one of those must have succeeded.
    let has_declared_reads = operations
        .iter()
        .any(|operation| C::only_reads(&operation.input));
    let is_read = if has_declared_reads {
        C::only_reads
    } else {
        C::observes
    };

    let has_successful_read = operations
        .iter()
        .any(|operation| operation.is_ok() && is_read(&operation.input));
    if has_successful_read {
        return None;
    }
    Some("the history proves nothing: no read succeeded".to_owned())
}

/// Returns a reason if no change was acknowledged. Even an empty store would pass such a history.
fn no_acknowledged_change<C: Checker>(operations: &[Op<C>]) -> Option<String> {
    if operations.iter().any(is_acknowledged_change::<C>) {
        return None;
    }

    let mut reason = "the history proves nothing: no change was acknowledged".to_owned();
    let attempt = operations
        .iter()
        .find(|operation| C::changes(&operation.input, None));
    if let Some(attempt) = attempt {
        reason += &format!("\nfor example: {}", explain::describe_in_full::<C>(attempt));
    }
    Some(reason)
}
