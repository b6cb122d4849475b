//! Turns errors and panics, which may refer to live peers, into plain data.

use peer_node::diag::error::Error;
use peer_report::problem::{ErrorProblem, OwnError, Problem};
use peer_runtime::scope::Scope;

use crate::declare::BodyError;

/// Why a job did not pass.
pub(crate) enum Raised {
    Problem(Problem),
    /// The text of this error may need a backtrace from a node, which must not count against the job's time limit.
    Error(BodyError),
}

impl From<Problem> for Raised {
    fn from(problem: Problem) -> Self {
        Self::Problem(problem)
    }
}

impl Raised {
    /// The problem without the text of a `peer::Error`, which asks no node.
    pub(crate) fn outline(&self) -> Problem {
        match self {
            Self::Problem(problem) => problem.clone(),
            Self::Error(error) => Problem::Returned(outline(error)),
        }
    }

    pub(crate) fn into_problem(self) -> Problem {
        match self {
            Self::Problem(problem) => problem,
            Self::Error(error) => returned(error),
        }
    }
}

pub(crate) fn returned(error: BodyError) -> Problem {
    Problem::Returned(described(&error))
}

pub(crate) fn not_booted(error: Error) -> Problem {
    Problem::Boot(described(&BodyError::Error(error)))
}

fn described(error: &BodyError) -> ErrorProblem {
    let mut problem = outline(error);
    if let Some((own, error)) = problem.own.as_mut().zip(error.error()) {
        let error = error.clone().without_output();
        (problem.text, own.text_for_hang) = (error.to_string(), error.without_timeout_hint().to_string());
    }
    problem
}

fn outline(error: &BodyError) -> ErrorProblem {
    let own = error.error().map(|error| {
        Box::new(OwnError {
            text_for_hang: String::new(),
            node: error.node().map(str::to_owned),
            is_timeout: error.is_timeout(),
            is_barrier: error.is_barrier(),
            is_of_node: error.is_panic() || error.is_boot_failed() || error.down_reason().is_some(),
            is_infrastructure: error.is_infrastructure(),
        })
    });
    let (text, location, at) = match error.clone() {
        BodyError::Failed { text, location, at, .. } => (text, Some(location), Some(at)),
        BodyError::Error(_) => Default::default(),
        BodyError::Other(text, at) => (text, None, Some(at)),
    };
    ErrorProblem { text, at, location, own }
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
