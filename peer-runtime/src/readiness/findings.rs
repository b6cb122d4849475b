//! What the origin has found out about the readiness of a program, and what a failed start says
//! about it.

use std::sync::Arc;
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::format_tenths;
use tokio::sync::oneshot;

use super::checker::ReadinessChecker;
use super::probe;
use super::schedule::ReadinessSchedule;
use super::status::NotReadyReason;
use crate::options::ReadyCondition;
use crate::output::tail::OutputTail;
use crate::state::boot_failure::BootPhase;

const NO_OUTPUT_HINT: &str = "the program has printed nothing, and may buffer its output: make it flush \
                      (`stdbuf -oL`, `python -u`). Otherwise, use `Ready::Tcp`, or raise \
                      `wait_boot` if the program is just slow";

const NO_ANSWER_HINT: &str =
    "find out why the server does not answer this request; if it is only slow, raise `wait_boot`";

/// An open attempt that is younger than this says nothing about the program.
const MIN_REPORTED_ATTEMPT_AGE: Duration = Duration::from_millis(100);

/// The handle of an open attempt. Dropping it cancels the attempt.
#[derive(Debug)]
pub(super) struct ReadyAttemptHandle {
    pub(super) _cancel: oneshot::Sender<()>,
    /// The output of a probe so far.
    pub(super) probe_output: Arc<Mutex<OutputTail>>,
}

#[derive(Debug)]
pub(super) struct ReadinessFindings {
    pub(super) schedule: ReadinessSchedule<ReadyAttemptHandle>,
    /// The result of the most recent attempt that finished.
    pub(super) last_failure: Option<NotReadyReason>,
    /// Why the program can never become ready, and a hint on what to change.
    pub(super) permanent_failure: Option<(String, &'static str)>,
    pub(super) has_printed: bool,
    /// Whether the origin has stopped waiting.
    pub(super) is_concluded: bool,
}

impl ReadinessFindings {
    pub(super) fn new(attempts: &ReadinessChecker) -> Self {
        Self {
            schedule: attempts.new_schedule(),
            last_failure: None,
            permanent_failure: None,
            has_printed: false,
            is_concluded: false,
        }
    }

    pub(super) fn boot_phase(&self, attempts: &ReadinessChecker) -> BootPhase {
        let is_line = matches!(attempts.condition, ReadyCondition::Line(_));
        let (problem, advice) = match (&self.permanent_failure, &self.last_failure) {
            (Some((problem, hint)), _) => (Some(problem.clone()), Some((*hint).to_owned())),
            (None, Some(last)) => (None, last.hint.clone()),
            (None, None) => (
                None,
                (is_line && !self.has_printed).then(|| NO_OUTPUT_HINT.to_owned()),
            ),
        };
        let last = self
            .last_failure
            .as_ref()
            .map(|last| last.description.clone());
        BootPhase::AwaitingReady {
            waited_for: attempts.to_string(),
            last,
            problem,
            advice,
        }
    }

    /// Stops the search at `now`. If an attempt is open, that becomes the first part of the last
    /// result.
    pub(super) fn conclude(&mut self, now: Duration, attempts: &ReadinessChecker) {
        self.is_concluded = true;
        let Some((begun, running)) = self.schedule.oldest_unanswered() else {
            return;
        };
        let age = now.saturating_sub(begun);
        let open = format!(
            "{} after {}{}",
            attempts.describe_unanswered(),
            format_tenths(age),
            probe::quote_output(&running.probe_output)
        );
        let advice = (matches!(attempts.condition, ReadyCondition::Http(..))
            && age >= MIN_REPORTED_ATTEMPT_AGE)
            .then(|| NO_ANSWER_HINT.to_owned());
        match &mut self.last_failure {
            None => {
                self.last_failure = Some(NotReadyReason {
                    hint: advice,
                    ..NotReadyReason::new(open)
                })
            }
            Some(last) if age >= MIN_REPORTED_ATTEMPT_AGE => {
                last.description = format!("{open}\nbefore that, {}", last.description);
                last.hint = last.hint.take().or(advice);
            }
            Some(_) => {}
        }
    }
}
