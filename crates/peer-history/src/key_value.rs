//! The linearizability checker for a store of strings with get, put and append.
//!
//! Concurrent appends could give a key one value for each of their orders. But an append only
//! extends a value, so a value can lead to the reply of a get only if it is a prefix of that reply.
//! The state machine gives each such prefix a state, and merges all other values into [`UNSEEN`].
//!
//! ```text
//! append "a", append "b" and append "c" are concurrent; a later get returns "bac"
//!
//! ""  ── append "b" ──▶  "b"  ── append "a" ──▶  "ba"  ── append "c" ──▶  "bac"
//! ""  ── append "a" ──▶  UNSEEN, which further appends do not change
//! ```
//!
//! The module `search` looks for an order of the operations in this state machine.

mod kinds;
mod requests;

use std::collections::{BTreeSet, HashMap};

use self::kinds::KeyValueClassifier;
pub use self::requests::KeyValueInput;
use self::requests::KeyValueInput::{Append, Get, Put};
use self::requests::value_of;
use super::checker::{Budget, Checker, Clue, Finding, Op};
use super::linearizable::{self, Classifier, KeyMachine};
use super::numbering::Numbering;
use super::search::{ActionId, StateId, StateMachine};

/// How many missing or repeated appends a counterexample shows.
const MAX_SHOWN_APPENDS: usize = 2;

/// The estimated size of an entry in the cache of appends: two words for the key, one for the
/// value, and one for the overhead of the hash table.
const CACHED_APPEND_BYTES: usize = size_of::<[usize; 4]>();

/// Checks that a store of strings is linearizable. Each key starts as `""`.
///
/// Needs the feature `faults`.
///
/// Appending unique values finds the most bugs, because every later get reveals an append that was
/// lost or applied twice.
///
/// ```no_run
/// # use peer::history::{History, KeyValue};
/// # async fn get(key: &str) -> std::io::Result<String> { Ok(String::new()) }
/// # async fn append(key: &str, value: &str) -> std::io::Result<()> { Ok(()) }
/// let history = History::<KeyValue>::new();
/// let workload = history.clients(5, async |client| {
///     let key = client.key();
///     let value = format!("[{}]", client.unique());
///     client.append(&key, &value, append(&key, &value)).await;
///     client.get(&key, get(&key)).await;
/// });
/// ```
#[derive(Debug)]
pub struct KeyValue(());

impl Checker for KeyValue {
    type Input = KeyValueInput;
    type Output = Option<String>;
    type Rules = ();

    fn describe(input: &KeyValueInput, output: Option<&Option<String>>) -> String {
        match (input, output) {
            (Get, Some(value)) => format!("get → {:?}", value.as_deref().unwrap_or_default()),
            (Get, None) => "get".to_owned(),
            (Put(value), _) => format!("put {value:?}"),
            (Append(value), _) => format!("append {value:?}"),
        }
    }

    fn observes(input: &KeyValueInput) -> bool {
        *input == Get
    }

    fn changes(input: &KeyValueInput, _: Option<&Option<String>>) -> bool {
        *input != Get
    }

    fn check(operations: &[&Op<Self>], (): (), budget: Budget) -> Finding {
        linearizable::check(operations, KeyValueMachine::new(operations), budget)
    }
}

/// Returns the values that the gets returned, sorted, and without those that are a prefix of
/// another one. The initial value `""` counts as a reply, so that it always has a state.
fn longest_replies<'a>(operations: &[&'a Op<KeyValue>]) -> Vec<&'a str> {
    let mut replies: Vec<&str> = operations
        .iter()
        .filter(|operation| operation.input == Get)
        .map(|get| value_of(get))
        .collect();
    replies.push("");

    // In descending order, a prefix comes right after the values that start with it.
    replies.sort_unstable_by(|one, other| other.cmp(one));
    replies.dedup_by(|shorter, longer| longer.starts_with(*shorter));
    replies.reverse();
    replies
}

/// The one state that stands for all values that are not a prefix of any get's reply. No get can
/// match this state, and an append does not change it. Only a put leads to another state.
const UNSEEN: StateId = StateId::MAX;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum KeyValueAction<'a> {
    /// A get, which is possible only in this state.
    Expect(StateId),
    /// A put, which leads to this state.
    Store(StateId),
    Append(&'a str),
}

/// A value, stored as a part of a reply instead of as a copy.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Prefix {
    /// The index in `KeyValueMachine::replies` of the first reply that starts with the value.
    reply: usize,
    /// The length of the value, in bytes.
    length: usize,
}

struct KeyValueMachine<'a> {
    operations: &'a [&'a Op<KeyValue>],
    /// The result of [`longest_replies`].
    replies: Vec<&'a str>,
    /// The values of the states other than `UNSEEN`.
    states: Numbering<Prefix>,
    actions: Numbering<KeyValueAction<'a>>,
    /// Caches the state that results from an append, keyed by the previous state and the action.
    cached_appends: HashMap<(StateId, ActionId), StateId>,
}

impl<'a> KeyValueMachine<'a> {
    fn new(operations: &'a [&'a Op<KeyValue>]) -> Self {
        let mut machine = Self {
            operations,
            replies: longest_replies(operations),
            states: Numbering::new(),
            actions: Numbering::new(),
            cached_appends: HashMap::new(),
        };
        // The initial value comes first, because the search starts in state 0.
        machine.add_state("");
        machine
    }

    /// Returns the state that stands for `value`, and numbers it if it is new.
    fn add_state(&mut self, value: &str) -> StateId {
        // If any replies start with the value, they come right where the value would sort.
        let index = self.replies.partition_point(|reply| *reply < value);
        match self.replies.get(index) {
            Some(reply) if reply.starts_with(value) => self.states.add(Prefix {
                reply: index,
                length: value.len(),
            }),
            _ => UNSEEN,
        }
    }

    /// Returns the state after `action`, which appends `suffix`.
    fn append(&mut self, state: StateId, action: ActionId, suffix: &str) -> StateId {
        if state == UNSEEN {
            return UNSEEN;
        }
        if let Some(&next_state) = self.cached_appends.get(&(state, action)) {
            return next_state;
        }

        let Prefix { reply, length } = self.states.values[state];
        let value = [&self.replies[reply][..length], suffix].concat();
        let next_state = self.add_state(&value);
        self.cached_appends.insert((state, action), next_state);
        next_state
    }

    /// Describes how the reply to `get` contradicts `append`, if it does.
    fn describe_contradiction(&self, append: &Op<KeyValue>, get: &Op<KeyValue>) -> Option<String> {
        let suffix = value_of(append);
        match value_of(get).matches(suffix).count() {
            0 if append.precedes(get) && !self.may_be_overwritten(append, get) => {
                Some("missing from the reply".to_owned())
            }
            0 if self.is_in_previous_read(suffix, get) && !self.may_be_overwritten(append, get) => {
                Some("was in the previous read".to_owned())
            }
            1 if append.has_failed() && self.is_written_once(suffix, get) => {
                Some("is in the reply".to_owned())
            }
            count @ 2.. if self.is_written_once(suffix, get) => {
                Some(format!("is in the reply {count} times"))
            }
            _ => None,
        }
    }

    /// Returns the puts and appends that began early enough to affect the reply to `get`.
    fn changes_visible_to(&self, get: &Op<KeyValue>) -> impl Iterator<Item = &'a Op<KeyValue>> {
        self.operations
            .iter()
            .copied()
            .filter(|other| other.input != Get && other.begin <= get.end)
    }

    /// Whether a put may have replaced the value between `append` and `get`.
    fn may_be_overwritten(&self, append: &Op<KeyValue>, get: &Op<KeyValue>) -> bool {
        self.changes_visible_to(get)
            .any(|change| matches!(change.input, Put(_)) && !change.precedes(append))
    }

    /// Whether exactly one of the changes that `get` may have seen contains `text`.
    fn is_written_once(&self, text: &str, get: &Op<KeyValue>) -> bool {
        let sources = self
            .changes_visible_to(get)
            .filter(|change| value_of(change).contains(text));
        sources.count() == 1
    }

    /// Whether the last get that succeeded before `get` began has `text` in its reply.
    fn is_in_previous_read(&self, text: &str, get: &Op<KeyValue>) -> bool {
        self.operations
            .iter()
            .filter(|other| other.input == Get && other.precedes(get))
            .max_by_key(|read| read.begin)
            .is_some_and(|read| value_of(read).contains(text))
    }
}

impl StateMachine for KeyValueMachine<'_> {
    fn step(&mut self, state: StateId, action: ActionId) -> Option<StateId> {
        match self.actions.values[action] {
            KeyValueAction::Expect(expected) => (state == expected).then_some(state),
            KeyValueAction::Store(next_state) => Some(next_state),
            KeyValueAction::Append(suffix) => Some(self.append(state, action, suffix)),
        }
    }

    fn used_bytes(&self) -> usize {
        self.cached_appends.capacity() * CACHED_APPEND_BYTES
    }
}

impl KeyMachine for KeyValueMachine<'_> {
    fn is_read(&self, operation: usize) -> bool {
        self.operations[operation].input == Get
    }

    fn add_action(&mut self, operation: usize) -> Option<ActionId> {
        let operation = self.operations[operation];
        let value = value_of(operation);

        // A change without a reply is left out if no get returned its value. The search may then
        // assume that the change never took effect.
        let action = match operation.input {
            Get => KeyValueAction::Expect(self.add_state(value)),
            Put(_) => {
                let next_state = self.add_state(value);
                if !operation.is_ok() && next_state == UNSEEN {
                    return None;
                }
                KeyValueAction::Store(next_state)
            }
            Append(_) => {
                if !operation.is_ok() && !self.replies.iter().any(|reply| reply.contains(value)) {
                    return None;
                }
                KeyValueAction::Append(value)
            }
        };
        Some(self.actions.add(action))
    }

    fn clues(&self, wrong: usize, _: &BTreeSet<StateId>) -> Vec<Clue> {
        let get = self.operations[wrong];
        let latest_first = self
            .operations
            .iter()
            .enumerate()
            .rev()
            .filter(|(_, other)| other.begin <= get.end);

        let mut clues: Vec<Clue> = latest_first
            .clone()
            .filter(|(_, other)| matches!(other.input, Append(_)))
            .filter_map(|(index, append)| {
                let note = self.describe_contradiction(append, get)?;
                Some(Clue::new(index, note))
            })
            .take(MAX_SHOWN_APPENDS)
            .collect();

        for (index, other) in latest_first {
            if let Put(value) = &other.input
                && value_of(get).starts_with(value)
            {
                clues.push(Clue::new(index, "the reply starts with this value"));
                break;
            }
        }
        clues
    }

    fn classifier(&self) -> impl Classifier {
        KeyValueClassifier::new(self.operations)
    }
}
