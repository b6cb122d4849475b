//! Turns errors and panics, which may refer to live peers, into plain data.

use peer_node::diag::error::Error;
use peer_report::problem::{ErrorProblem, OwnError, Problem};
use peer_runtime::scope::Scope;

use crate::declare::{BodyError, Content};

/// Why a job did not pass.
pub(crate) enum Raised {
    Problem(Problem),
    /// The text of this error may need a backtrace from a node, which must not count against the
    /// job's time limit.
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
    Problem::Boot(described(&BodyError::of_own(error)))
}

fn described(error: &BodyError) -> ErrorProblem {
    let mut problem = outline(error);
    if let (Some(own), Content::Own(error)) = (&mut problem.own, &error.content) {
        let error = error.clone().without_output();
        (problem.text, own.text_for_hang) =
            (error.to_string(), error.without_timeout_hint().to_string());
    }
    problem
}

fn outline(error: &BodyError) -> ErrorProblem {
    let problem = ErrorProblem {
        at: error.at,
        location: error.location.clone(),
        ..ErrorProblem::default()
    };
    let error = match &error.content {
        Content::Text(text) => {
            return ErrorProblem {
                text: text.clone(),
                ..problem
            };
        }
        Content::Own(error) => error,
    };
    let own = OwnError {
        text_for_hang: String::new(),
        node: error.node().map(str::to_owned),
        is_timeout: error.is_timeout(),
        is_barrier: error.is_barrier(),
        is_of_node: error.is_panic() || error.is_boot_failed() || error.down_reason().is_some(),
        is_infrastructure: error.is_infrastructure(),
    };
    ErrorProblem {
        own: Some(Box::new(own)),
        ..problem
    }
}

/// Takes the panic of `problem` out of the scope's output, since the report shows it as the
/// failure. A backtrace takes long to resolve, so it is added only now, and only if the problem
/// `is_reported`.
pub(crate) fn claim_panic(problem: &mut Problem, scope: &Scope, is_reported: bool) {
    match problem.innermost_mut() {
        Problem::Panicked(panic) => {
            let frames = panic
                .number
                .take()
                .and_then(|number| scope.panics().remove(number));
            panic.backtrace = frames
                .filter(|_| is_reported)
                .and_then(|frames| frames.asked());
        }
        Problem::Rank(failure) => {
            let panic = scope.panics().take_remote().filter(|_| is_reported);
            failure.backtrace = panic
                .map(|panic| panic.backtrace().to_owned())
                .filter(|text| !text.is_empty());
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use peer_node::api::codec;
    use peer_node::diag::error::ErrorKind;
    use peer_node::diag::failure::Failure;
    use peer_node::diag::panic::RemotePanic;

    use super::*;

    #[test]
    fn a_node_is_asked_for_a_backtrace_only_after_the_job_has_ended() {
        let bare: fn(Error) -> BodyError = BodyError::of;
        for returned in [bare, |error| BodyError::of(Failure::from(error))] {
            let sent = codec::encoded(&("no leader", "src/kv.rs:7:5", Some(1_u64)));
            let mut panic: RemotePanic = codec::from_postcard(&sent).unwrap();
            let (ask, asked) = mpsc::channel();
            panic.fetch_with(move |number| {
                ask.send(number).map(|()| "kv::elect".to_owned()).unwrap()
            });

            let raised = Raised::Error(returned(Error::new(
                ErrorKind::Panic(panic),
                "the call",
                "",
            )));
            assert!(raised.outline().own_error().unwrap().is_of_node);
            assert!(asked.try_recv().is_err());
            assert!(raised.into_problem().message().contains("kv::elect"));
        }
    }
}
