//! Sends the clients back to the keys of the last acknowledged writes, in a schedule with
//! `client_returns`. A new leader or a restarted node is most likely to lack those writes.
//!
//! ```text
//! acknowledged writes   k0-7  k0-2  k0-8  k0-7  k0-9     and then the leader moves
//! client 0 chooses      k0-9  k0-7  k0-8  usual  k0-9 ..
//! client 1 chooses      k0-7  k0-8  k0-9  usual  k0-7 ..
//! ```

use std::collections::{HashMap, HashSet, VecDeque};

/// To how many keys the clients return.
const RETURN_KEYS: usize = 3;
/// One choice in this many is always a usual one. So the clients move on to new keys even if the
/// cluster changes all the time, and the history of each key stays short.
const CHOICES_PER_USUAL_KEY: usize = 4;

#[derive(Default)]
pub(super) struct LastWrites {
    /// The keys that `Client::key` has returned. It must never return a key that the test has made
    /// up, because that key may serve another purpose.
    generated: HashSet<String>,
    /// The keys of the last acknowledged writes, each once, and the latest first.
    latest: VecDeque<String>,
    /// What `latest` had at the last change of the cluster.
    targets: Vec<String>,
    clients: HashMap<usize, ClientChoices>,
}

#[derive(Default)]
struct ClientChoices {
    total: usize,
    returns_since_change: usize,
}

impl LastWrites {
    pub(super) fn record_generated(&mut self, key: &str) {
        if !self.generated.contains(key) {
            self.generated.insert(key.to_owned());
        }
    }

    pub(super) fn record_write(&mut self, key: &str) {
        if !self.generated.contains(key) {
            return;
        }

        self.latest.retain(|earlier| earlier != key);
        self.latest.push_front(key.to_owned());
        self.latest.truncate(RETURN_KEYS);
    }

    /// Makes all clients return to the keys that have been written last by now.
    pub(super) fn begin_returns(&mut self) {
        self.targets = self.latest.iter().cloned().collect();
        for choices in self.clients.values_mut() {
            choices.returns_since_change = 0;
        }
    }

    /// Returns the next key of a client that returns `limit` times after each change, or `None` if
    /// the client chooses as usual.
    pub(super) fn choose(&mut self, client: usize, limit: u32) -> Option<String> {
        let choices = self.clients.entry(client).or_default();
        choices.total += 1;

        let is_usual_turn = choices.total.is_multiple_of(CHOICES_PER_USUAL_KEY);
        let is_done = choices.returns_since_change >= limit as usize;
        if is_usual_turn || is_done || self.targets.is_empty() {
            return None;
        }

        // The clients begin with different keys, so that they reach all of them at once.
        let index = client.wrapping_add(choices.returns_since_change) % self.targets.len();
        choices.returns_since_change += 1;
        Some(self.targets[index].clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: u32 = 4;

    fn write(writes: &mut LastWrites, keys: &str) {
        for key in keys.split(' ') {
            writes.record_generated(key);
            writes.record_write(key);
        }
    }

    /// Returns the next keys of a client, with `-` for a usual choice.
    fn chosen(writes: &mut LastWrites, client: usize, count: usize) -> String {
        (0..count)
            .map(|_| writes.choose(client, LIMIT).unwrap_or_else(|| "-".into()))
            .collect()
    }

    #[test]
    fn each_client_returns_to_what_was_written_last_before_the_change() {
        let mut writes = LastWrites::default();
        write(&mut writes, "a b c a d");
        assert_eq!(chosen(&mut writes, 0, 4), "----");

        writes.begin_returns();
        write(&mut writes, "e");
        assert_eq!(chosen(&mut writes, 0, 8), "dac-d---");
        assert_eq!(chosen(&mut writes, 1, 8), "acd-a---");

        writes.begin_returns();
        assert_eq!(chosen(&mut writes, 0, 8), "eda-e---");
    }

    #[test]
    fn a_key_that_the_test_has_made_up_is_never_chosen() {
        let mut writes = LastWrites::default();
        writes.record_write("lock");
        writes.begin_returns();
        assert_eq!(chosen(&mut writes, 0, 4), "----");
    }

    #[test]
    fn constant_changes_leave_room_for_usual_keys() {
        let mut writes = LastWrites::default();
        write(&mut writes, "a");

        let mut keys = String::new();
        for _ in 0..8 {
            writes.begin_returns();
            keys += &chosen(&mut writes, 0, 1);
        }
        assert_eq!(keys, "aaa-aaa-");
    }
}
