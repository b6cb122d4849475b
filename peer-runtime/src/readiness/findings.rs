//! What the origin has found out about the readiness of a program, and what a failed start says
//! about it.

use std::sync::Arc;
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::tenths;
use tokio::sync::oneshot;

use super::attempts::Attempts;
use super::probe;
use super::schedule::Schedule;
use super::status::Miss;
use crate::options::ReadyCondition;
use crate::output::tail::Tail;
use crate::state::boot_failure::BootPhase;

const SILENT: &str = "the program has printed nothing, and may buffer its output: make it flush \
                      (`stdbuf -oL`, `python -u`). Otherwise, use `Ready::Tcp`, or raise \
                      `wait_boot` if the program is just slow";

const UNANSWERED: &str =
    "find out why the server does not answer this request; if it is only slow, raise `wait_boot`";

/// An open attempt that is younger than this says nothing about the program.
const NOTICEABLE: Duration = Duration::from_millis(100);

/// The handle of an open attempt. Dropping it cancels the attempt.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) _cancel: oneshot::Sender<()>,
    /// The output of a probe so far.
    pub(super) printed: Arc<Mutex<Tail>>,
}

#[derive(Debug)]
pub(super) struct Findings {
    pub(super) schedule: Schedule<Running>,
    /// The result of the most recent attempt that finished.
    pub(super) last: Option<Miss>,
    /// Why the program can never become ready, and a hint on what to change.
    pub(super) problem: Option<(String, &'static str)>,
    pub(super) has_printed: bool,
    /// Whether the origin has stopped waiting.
    pub(super) is_concluded: bool,
}

impl Findings {
    pub(super) fn new(attempts: &Attempts) -> Self {
        Self {
            schedule: attempts.schedule(),
            last: None,
            problem: None,
            has_printed: false,
            is_concluded: false,
        }
    }

    pub(super) fn phase(&self, attempts: &Attempts) -> BootPhase {
        let is_line = matches!(attempts.condition, ReadyCondition::Line(_));
        let (problem, advice) = match (&self.problem, &self.last) {
            (Some((problem, hint)), _) => (Some(problem.clone()), Some((*hint).to_owned())),
            (None, Some(last)) => (None, last.advice.clone()),
            (None, None) => (
                None,
                (is_line && !self.has_printed).then(|| SILENT.to_owned()),
            ),
        };
        let last = self.last.as_ref().map(|last| last.found.clone());
        BootPhase::Ready {
            waited_for: attempts.to_string(),
            last,
            problem,
            advice,
        }
    }

    /// Stops the search at `now`. If an attempt is open, that becomes the first part of the last
    /// result.
    pub(super) fn conclude(&mut self, now: Duration, attempts: &Attempts) {
        self.is_concluded = true;
        let Some((begun, running)) = self.schedule.unanswered() else {
            return;
        };
        let age = now.saturating_sub(begun);
        let open = format!(
            "{} after {}{}",
            attempts.unanswered(),
            tenths(age),
            probe::quote(&running.printed)
        );
        let advice = (matches!(attempts.condition, ReadyCondition::Http(..)) && age >= NOTICEABLE)
            .then(|| UNANSWERED.to_owned());
        match &mut self.last {
            None => {
                self.last = Some(Miss {
                    advice,
                    ..Miss::new(open)
                })
            }
            Some(last) if age >= NOTICEABLE => {
                last.found = format!("{open}\nbefore that, {}", last.found);
                last.advice = last.advice.take().or(advice);
            }
            Some(_) => {}
        }
    }
}
