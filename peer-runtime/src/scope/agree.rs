//! Repeats the calls of several nodes until they give the same answer.

use std::fmt::Debug;
use std::future::poll_fn;
use std::panic::Location;
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::UNLIMITED;
use peer_node::api::value;
use peer_node::diag::error::{DetailedKind, Error};
use serde::Serialize;

use super::answer_log::AnswerLog;
use super::{eventually, selection};
use crate::calls::call_all::CallAll;
use crate::control::peer::Peer;
use crate::verdicts::call_warning::CallWarning;
use crate::verdicts::lost_error::one_line;

/// A call of `agree`.
pub(super) struct Agreement {
    pub(super) peers: Vec<Peer>,
    pub(super) limit: Duration,
    /// Whether an error of this kind means "not yet". Any other error of a call ends the wait.
    pub(super) is_transient: fn(&DetailedKind) -> bool,
    /// Whether the function has only one possible answer.
    pub(super) asks_nothing: bool,
    pub(super) caller: &'static Location<'static>,
}

impl Agreement {
    /// Repeats `ask_all`, which calls each of the peers, and returns the common answer.
    pub(super) async fn wait<R: PartialEq + Debug + Serialize>(
        self,
        mut ask_all: impl FnMut(&[Peer]) -> CallAll<R>,
    ) -> Result<R, Error> {
        let Self {
            ref peers,
            limit,
            is_transient,
            asks_nothing,
            caller,
        } = self;
        if peers.is_empty() {
            let operation = format!("`agree` at {caller}");
            return Err(Error::new(
                DetailedKind::BadArg,
                operation,
                "no peer is selected",
            ));
        }

        let log = &Mutex::new(AnswerLog::new(peers.iter().map(Peer::name)));
        let check = move || {
            let mut calls = ask_all(peers).timeout(UNLIMITED);
            log.lock().begin_round();
            async move {
                let mut record = |index, result: &_| log.lock().record(index, describe(result));
                let answers = poll_fn(|cx| calls.poll_showing(cx, &mut record)).await;

                // An error of this block means "not yet". An error in `result` ends the wait.
                let not_yet = || log.lock().to_string();
                let result = match answers {
                    Ok(answers) => Ok(common_answer(answers).ok_or_else(not_yet)?),
                    // A watched read would count as the receipt of the error by the test.
                    Err(error) if is_transient(error.unwatched_kind()) => return Err(not_yet()),
                    Err(error) => Err(error),
                };
                // In a tuple, `eventually` does not judge the result again.
                Ok((result,))
            }
        };

        let outcome = eventually::poll_until_success("agree", limit, check, caller).await;
        let log = log.lock();
        match outcome {
            Ok((Ok(answer),)) => {
                if asks_nothing {
                    selection::warn(CallWarning::AsksNothing { location: caller });
                }
                Ok(answer)
            }
            Ok((Err(error),)) => {
                let mut note = format!("`agree` at {caller} ended when {log}");
                if let DetailedKind::NoConnection(_) | DetailedKind::NoProcess(_) =
                    error.unwatched_kind()
                {
                    note.push_str("; to leave a node out, ask a slice such as `objects[1..]`");
                }
                Err(error.note(&note))
            }
            Err(timeout) if log.is_waiting() => Err(timeout.note(&format!("at the end, {log}"))),
            Err(timeout) => Err(timeout),
        }
    }
}

/// Returns the answer that all peers have given, unless it means "not yet".
fn common_answer<R: PartialEq + Serialize>(mut answers: Vec<R>) -> Option<R> {
    let is_negative = value::encode(&answers[0]).is_ok_and(|bytes| value::is_negative(&bytes));
    let is_common = answers.iter().all(|answer| *answer == answers[0]);
    (is_common && !is_negative).then(|| answers.swap_remove(0))
}

fn describe<R: Debug>(result: &Result<R, Error>) -> String {
    match result {
        Ok(answer) => one_line(&format!("answered {answer:?}")),
        Err(error) => format!("failed ({})", one_line(&error.unwatched_text())),
    }
}
