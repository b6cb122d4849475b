//! Requests for the clients of a history, and the explanation of its verdict.

use std::cell::RefCell;
use std::time::Duration;

use peer::history::{Checker, Client, History, Registers, Verdict};

/// A request that succeeds at once.
pub async fn reply<T>(value: T) -> Result<T, String> {
    Ok(value)
}

/// The lines that explain why a history is invalid, without times and padding. Panics if the
/// history has another verdict.
#[track_caller]
pub fn explanation<C: Checker>(history: &History<C>) -> Vec<String> {
    match history.verdict() {
        Verdict::Invalid(why) => why.lines().map(without_times_and_padding).collect(),
        verdict => panic!("the history is not invalid: {verdict:?}"),
    }
}

fn without_times_and_padding(line: &str) -> String {
    let end_of_times = line.find("  client").unwrap_or(0);
    with_single_spaces(&line[end_of_times..])
}

/// Replaces each run of spaces and line breaks with one space.
pub fn with_single_spaces(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// A client that writes one key and then only reads. It shows whether `client_returns` has sent it
/// back to that key.
#[derive(Default)]
pub struct OneWrite {
    keys: RefCell<Vec<String>>,
}

impl OneWrite {
    /// Returns a history in which the keys move on quickly.
    pub fn history() -> History<Registers<u64>> {
        History::new()
            .successes_per_key(1)
            .interval(Duration::from_millis(1))
    }

    /// Plays one round of the only client. The nemesis must have begun before the first round.
    pub async fn round(&self, client: &Client<Registers<u64>>) {
        let key = client.key();
        let is_first_round = self.keys.borrow().is_empty();
        self.keys.borrow_mut().push(key.clone());

        if is_first_round {
            client.write(&key, 1, reply(())).await;
        } else {
            let value = self.is_written(&key).then_some(1);
            client.read(&key, reply(value)).await;
        }
    }

    /// Whether the written key is long out of use, unless the client has returned to it.
    pub fn has_moved_on(&self) -> bool {
        self.keys.borrow().len() > 20
    }

    /// Whether the client has chosen the written key far more often than chance allows.
    pub fn has_returned(&self) -> bool {
        let count_written =
            |keys: &[String]| keys.iter().filter(|key| self.is_written(key)).count();
        self.keys
            .borrow()
            .windows(12)
            .any(|keys| count_written(keys) >= 9)
    }

    fn is_written(&self, key: &str) -> bool {
        let keys = self.keys.borrow();
        keys.first().is_some_and(|written| written == key)
    }
}
