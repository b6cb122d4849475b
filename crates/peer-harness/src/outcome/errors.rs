//! Turns errors and panics, which may refer to live peers, into plain data.

use peer_node::diag::error::Error;
use peer_report::problem::{ErrorProblem, OwnError, Problem};
use peer_runtime::scope::Scope;

use crate::declare::BodyError;

pub(crate) fn returned(error: BodyError) -> Problem {
    let own = error.error().map(described);
    let (text, location, at) = match error {
        BodyError::Failed { text, location, at, .. } => (text, Some(location), Some(at)),
        BodyError::Error(_) => Default::default(),
        BodyError::Other(text, at) => (text, None, Some(at)),
    };
    Problem::Returned(ErrorProblem { location, at, ..own.unwrap_or(ErrorProblem { text, ..ErrorProblem::default() }) })
}

pub(crate) fn not_booted(error: Error) -> Problem {
    Problem::Boot(described(&error))
}

fn described(error: &Error) -> ErrorProblem {
    let error = error.clone().without_output();
    let own = OwnError {
        text_for_hang: error.clone().without_timeout_hint().to_string(),
        node: error.node().map(str::to_owned),
        is_timeout: error.is_timeout(),
        is_barrier: error.is_barrier(),
        is_returned: error.is_returned(),
        is_of_node: error.is_panic() || error.is_boot_failed() || error.down_reason().is_some(),
        is_infrastructure: error.is_infrastructure(),
    };
    ErrorProblem { text: error.to_string(), own: Some(Box::new(own)), ..ErrorProblem::default() }
}

/// Takes the panic of `problem` out of the scope's output, since the report shows it as the failure. A backtrace takes
/// long to resolve, so it is added only now, and only if the problem `is_reported`.
pub(crate) fn claim_panic(problem: &mut Problem, scope: &Scope, is_reported: bool) {
    match problem.innermost_mut() {
        Problem::Panicked(panic) => {
            let frames = panic.number.take().and_then(|number| scope.panics().remove(number));
            panic.backtrace = frames.filter(|_| is_reported).and_then(|frames| frames.asked());
        }
        Problem::Rank(failure) => {
            let panic = scope.panics().take_remote().filter(|_| is_reported);
            failure.backtrace = panic.map(|panic| panic.backtrace().to_owned()).filter(|text| !text.is_empty());
        }
        _ => {}
    }
}
