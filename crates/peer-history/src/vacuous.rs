//! Recognizes a history that has no wrong reply only because too few of its operations succeeded.

use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};

use super::checker::{Checker, CoverageGap, Op, is_acknowledged_change};
use super::explain;
use super::numbering::group_by_key;

/// At least one out of this many operations must succeed, which is 5%.
const MAX_ATTEMPTS_PER_SUCCESS: usize = 20;

/// The kind of a request is its enum variant. Requests that are no enum, such as transactions,
/// differ only in whether they may change the state.
type RequestKind<C> = (Discriminant<<C as Checker>::Input>, bool);

/// An operation of the workload.
struct Attempt<'a, C: Checker> {
    operation: &'a Op<C>,
    /// Whether the client has had no success since its request of another kind failed. A request
    /// that is sent only then mostly meets the same fault, even in a healthy system.
    is_fallback: bool,
}

/// Returns the reason why the history proves nothing. If enough operations succeeded, returns the
/// kinds of request that hardly did, but were fallbacks.
pub(super) fn check<C: Checker>(operations: &[Op<C>]) -> Result<Vec<CoverageGap>, String> {
    if operations.is_empty() {
        return Err("the history has no operations".to_owned());
    }

    // The final phase reads every key until it succeeds, so its operations say nothing about the
    // workload.
    let workload: Vec<&Op<C>> = operations
        .iter()
        .filter(|operation| !operation.is_final)
        .collect();
    if let Some(example) = example_if_too_few_succeed::<C>(&workload) {
        return Err(explain_rate::<C>(&workload, "operations", example));
    }

    let attempts = mark_fallbacks::<C>(&workload);
    let mut gaps = Vec::new();
    for kind in group_by_key(&attempts, |attempt| kind_of::<C>(attempt.operation)) {
        gaps.extend(check_kind(&kind)?);
    }

    let reason = no_successful_read::<C>(operations);
    match reason.or_else(|| no_acknowledged_change::<C>(operations)) {
        Some(reason) => Err(reason),
        None => Ok(gaps),
    }
}

fn kind_of<C: Checker>(operation: &Op<C>) -> RequestKind<C> {
    let input = &operation.input;
    (discriminant(input), C::changes(input, None))
}

fn mark_fallbacks<'a, C: Checker>(workload: &[&'a Op<C>]) -> Vec<Attempt<'a, C>> {
    // For each client, the kind of its first error since its last success.
    let mut first_errors = HashMap::new();
    let mut attempts = Vec::new();
    for &operation in workload {
        let kind = kind_of::<C>(operation);
        let first_error = first_errors.get(&operation.client);
        attempts.push(Attempt {
            operation,
            is_fallback: first_error.is_some_and(|first| *first != kind),
        });

        if operation.is_ok() {
            first_errors.remove(&operation.client);
        } else {
            first_errors.entry(operation.client).or_insert(kind);
        }
    }
    attempts
}

/// Applies the minimum rate of successes to one kind of request, if it was tried often enough.
/// Returns a gap if the kind misses that rate only through its failed fallbacks.
fn check_kind<C: Checker>(attempts: &[&Attempt<'_, C>]) -> Result<Option<CoverageGap>, String> {
    let all: Vec<&Op<C>> = attempts.iter().map(|attempt| attempt.operation).collect();
    if all.len() < MAX_ATTEMPTS_PER_SUCCESS {
        return Ok(None);
    }
    let Some(example) = example_if_too_few_succeed::<C>(&all) else {
        return Ok(None);
    };

    let request = explain::describe_request::<C>(example);
    let successes = count_successes::<C>(&all);
    let counted = attempts
        .iter()
        .filter(|attempt| attempt.operation.is_ok() || !attempt.is_fallback)
        .count();
    if counted >= MAX_ATTEMPTS_PER_SUCCESS && !has_minimum_rate(successes, counted) {
        let noun = format!("requests like `{request}`");
        return Err(explain_rate::<C>(&all, &noun, example));
    }

    Ok(Some(CoverageGap::FailedFallback {
        request,
        successes,
        attempts: all.len(),
    }))
}

fn count_successes<C: Checker>(operations: &[&Op<C>]) -> usize {
    operations
        .iter()
        .filter(|operation| operation.is_ok())
        .count()
}

fn has_minimum_rate(successes: usize, attempts: usize) -> bool {
    successes * MAX_ATTEMPTS_PER_SUCCESS >= attempts
}

/// Returns a typical failure if too few of `operations` succeeded.
fn example_if_too_few_succeed<'a, C: Checker>(operations: &[&'a Op<C>]) -> Option<&'a Op<C>> {
    if has_minimum_rate(count_successes::<C>(operations), operations.len()) {
        return None;
    }

    // Take the example from the middle of the history. The last operations are not typical,
    // because the end of the workload cut them off.
    let second_half = &operations[operations.len() / 2..];
    second_half
        .iter()
        .copied()
        .find(|operation| !operation.is_ok())
}

/// Says that too few of `operations` succeeded, and calls them `noun`.
fn explain_rate<C: Checker>(operations: &[&Op<C>], noun: &str, example: &Op<C>) -> String {
    format!(
        "the history proves nothing: {} of {} {noun} succeeded\nfor example: {}",
        count_successes::<C>(operations),
        operations.len(),
        explain::describe_in_full::<C>(example)
    )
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
