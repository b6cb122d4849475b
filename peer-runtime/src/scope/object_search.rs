//! Finds the node whose object says yes, although other nodes may not answer.

use std::cmp::Reverse;
use std::fmt::Debug;
use std::time::Duration;

use peer_base::util::io_thread;
use peer_base::util::timeouts::Deadline;
use peer_node::diag::error::{DetailedKind, Error};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::calls::object::ObjectClosure;
use crate::control::peer::Peer;
use crate::control::remote::Remote;
use crate::verdicts::lost_error::one_line;
use crate::verdicts::observation::PollingCode;

/// How long the search waits for a greater answer after the first yes. This is shorter than the time
/// that a nemesis gives one lookup of a role.
const GRACE: Duration = Duration::from_millis(200);

/// What an object has answered, or why it has not.
type Answer<R> = Result<R, String>;

pub(super) async fn find_peer<T: 'static, R>(
    handles: Vec<Remote<T>>,
    closure: ObjectClosure,
) -> Result<Peer, Error>
where
    R: Serialize + DeserializeOwned + Ord + Default + Debug,
{
    // The errors of the calls do not reach the test, so they must not excuse a crash.
    let answers = PollingCode::Library
        .run(ask_all::<T, R>(&handles, &closure))
        .await;
    if let Some(index) = choose(&answers) {
        return Ok(handles[index].peer());
    }

    let mut problem = "no object said yes".to_owned();
    for (handle, answer) in handles.iter().zip(answers) {
        let said = answer.map_or_else(|why| why, |no| format!("it returned `{no:?}`"));
        problem += &format!("\n`{}`: {said}", handle.peer().handle.id().name);
    }
    let operation = format!("`find_peer` with `{}`", closure.name);
    Err(Error::new(DetailedKind::Returned, operation, problem))
}

/// Returns an answer for each handle.
async fn ask_all<T: 'static, R>(handles: &[Remote<T>], closure: &ObjectClosure) -> Vec<Answer<R>>
where
    R: Serialize + DeserializeOwned + Ord + Default,
{
    let mut answers = Vec::new();
    let mut calls = Vec::new();
    for (index, handle) in handles.iter().enumerate() {
        if handle.peer().handle.is_paused() {
            answers.push(Err("the node is paused".to_owned()));
        } else {
            answers.push(Err("it has not answered".to_owned()));
            let call = handle.call::<R>(closure);
            calls.push(Box::pin(async move { (index, call.await) }));
        }
    }

    let mut deadline = Deadline::at(None);
    while let Some(Some((index, result))) =
        io_thread::within(deadline, io_thread::next_completed(&mut calls)).await
    {
        let had_yes = choose(&answers).is_some();
        answers[index] = result.map_err(|error| one_line(&error.unwatched_text()));
        if !had_yes && choose(&answers).is_some() {
            deadline = Deadline::after(GRACE);
        }
    }
    answers
}

/// Returns the index of the first among the greatest answers that mean yes.
fn choose<R: Ord + Default>(answers: &[Answer<R>]) -> Option<usize> {
    let no = R::default();
    let (index, _) = answers
        .iter()
        .enumerate()
        .filter_map(|(index, answer)| Some((index, answer.as_ref().ok()?)))
        .filter(|(_, answer)| **answer != no)
        .max_by_key(|&(index, answer)| (answer, Reverse(index)))?;
    Some(index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_of_the_greatest_answers_wins() {
        let down = || Err("down".to_owned());
        assert_eq!(choose(&[down(), Ok(false), Ok(true), Ok(true)]), Some(2));
        assert_eq!(choose(&[Ok(Some(1)), Ok(Some(2)), Ok(None)]), Some(1));
        assert_eq!(choose(&[Ok(None), Ok(Some(0))]), Some(1));
        assert_eq!(choose(&[Ok(false), down()]), None);
    }
}
