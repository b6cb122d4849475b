//! The linearizability checker for a store of strings with get, put and append.

use std::collections::{BTreeSet, HashMap};

use serde::{Deserialize, Serialize};

use super::checker::{Budget, Checker, Clue, Finding, Op};
use super::linearizable::{self, Numbering, Translation};
use super::search::{Machine, StateId};

/// How many missing or repeated appends a counterexample shows.
const LISTED: usize = 2;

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
///     let (key, value) = (client.key(), format!("[{}]", client.unique()));
///     client.append(&key, &value, append(&key, &value)).await;
///     client.get(&key, get(&key)).await;
/// });
/// ```
#[derive(Debug)]
pub struct KeyValue(());

/// A request to a [`KeyValue`] store. The reply to a get is `Some(value)`; the reply to a put or an
/// append is `None`.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::history::{History, KeyValue, KeyValueInput};
/// let client = History::<KeyValue>::new().client(0);
/// client
///     .invoke("colour", KeyValueInput::Put("blue".into()))
///     .ok(None);
/// client
///     .invoke("colour", KeyValueInput::Get)
///     .ok(Some("blue".into()));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum KeyValueInput {
    /// Returns the value.
    Get,
    /// Replaces the value.
    Put(String),
    /// Adds to the end of the value.
    Append(String),
}

use KeyValueInput::{Append, Get, Put};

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
        let gets = operations.iter().filter(|operation| operation.input == Get);
        let mut replies: Vec<&str> = gets.map(|get| text(get)).chain([""]).collect();
        replies.sort_unstable_by(|one, other| other.cmp(one));
        replies.dedup_by(|shorter, longer| longer.starts_with(*shorter));
        replies.reverse();
        let (prefixes, actions) = (Numbering::new(), Numbering::new());
        let mut store = Store {
            operations,
            replies,
            prefixes,
            actions,
            appended: HashMap::new(),
        };
        store.state("");
        linearizable::check(operations, store, budget)
    }
}

/// Returns the string that an operation wrote or read.
fn text(operation: &Op<KeyValue>) -> &str {
    match &operation.input {
        Put(value) | Append(value) => value,
        Get => operation
            .output()
            .and_then(Option::as_deref)
            .unwrap_or_default(),
    }
}

/// The one state that stands for all values that are not a prefix of any get's reply. No get can
/// match this state, and an append does not change it. Only a put leads to another state.
const UNSEEN: StateId = StateId::MAX;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum KeyValueAction<'a> {
    Is(StateId),
    Store(StateId),
    Append(&'a str),
}

struct Store<'a> {
    operations: &'a [&'a Op<KeyValue>],
    /// The values that the get operations returned, sorted. A value is omitted if it is a prefix of
    /// another value.
    replies: Vec<&'a str>,
    /// Assigns a state number to each value that is a prefix of a reply. Such a value is stored as
    /// a pair: the index of the first reply that starts with the value, and the value's length.
    prefixes: Numbering<(usize, usize)>,
    actions: Numbering<KeyValueAction<'a>>,
    /// Caches the state that results from an append, keyed by the previous state and the action.
    appended: HashMap<(StateId, usize), StateId>,
}

impl Store<'_> {
    fn state(&mut self, value: &str) -> StateId {
        let first = self.replies.partition_point(|reply| *reply < value);
        let is_seen = self
            .replies
            .get(first)
            .is_some_and(|reply| reply.starts_with(value));
        if is_seen {
            self.prefixes.add((first, value.len()))
        } else {
            UNSEEN
        }
    }

    /// Describes how the reply to `get` contradicts `append`, if it does.
    fn flaw(&self, append: &Op<KeyValue>, get: &Op<KeyValue>) -> Option<String> {
        let changes = || {
            self.operations
                .iter()
                .filter(|other| other.input != Get && other.begin <= get.end)
        };
        let is_kept =
            || changes().all(|other| !matches!(other.input, Put(_)) || other.precedes(append));
        let is_unique = || {
            changes()
                .filter(|other| text(other).contains(text(append)))
                .count()
                == 1
        };
        let reads = || {
            self.operations
                .iter()
                .filter(|other| other.input == Get && other.is_ok() && other.precedes(get))
        };
        let was_read = || {
            reads()
                .max_by_key(|read| read.begin)
                .is_some_and(|read| text(read).contains(text(append)))
        };
        match text(get).matches(text(append)).count() {
            0 if append.precedes(get) && is_kept() => Some("missing from the reply".to_owned()),
            0 if was_read() && is_kept() => Some("was in the previous read".to_owned()),
            1 if append.has_failed() && is_unique() => Some("is in the reply".to_owned()),
            count @ 2.. if is_unique() => Some(format!("is in the reply {count} times")),
            _ => None,
        }
    }
}

impl Machine for Store<'_> {
    fn step(&mut self, state: StateId, action: usize) -> Option<StateId> {
        match self.actions.values[action] {
            KeyValueAction::Is(value) => (state == value).then_some(state),
            KeyValueAction::Store(value) => Some(value),
            KeyValueAction::Append(_) if state == UNSEEN => Some(UNSEEN),
            KeyValueAction::Append(end) => {
                self.appended.get(&(state, action)).copied().or_else(|| {
                    let (reply, length) = self.prefixes.values[state];
                    let next = self.state(&[&self.replies[reply][..length], end].concat());
                    self.appended.insert((state, action), next);
                    Some(next)
                })
            }
        }
    }

    fn bytes(&self) -> usize {
        self.appended.capacity() * size_of::<[usize; 4]>()
    }
}

impl Translation for Store<'_> {
    fn is_read(&self, operation: usize) -> bool {
        self.operations[operation].input == Get
    }

    fn action(&mut self, operation: usize) -> Option<usize> {
        let operation = self.operations[operation];
        let value = text(operation);
        let action = match operation.input {
            Get => KeyValueAction::Is(self.state(value)),
            Put(_) => KeyValueAction::Store(self.state(value)),
            Append(_)
                if operation.is_ok() || self.replies.iter().any(|reply| reply.contains(value)) =>
            {
                KeyValueAction::Append(value)
            }
            Append(_) => return None,
        };
        (operation.is_ok() || action != KeyValueAction::Store(UNSEEN))
            .then(|| self.actions.add(action))
    }

    fn clues(&self, wrong: usize, _: &BTreeSet<StateId>) -> Vec<Clue> {
        let get = self.operations[wrong];
        let earlier = || {
            self.operations
                .iter()
                .enumerate()
                .rev()
                .filter(|(_, other)| other.begin <= get.end)
        };
        let appends = earlier().filter(|(_, other)| matches!(other.input, Append(_)));
        let flawed = appends.filter_map(|(index, append)| Some((index, self.flaw(append, get)?)));
        let put = earlier()
            .find(|(_, other)| matches!(&other.input, Put(value) if text(get).starts_with(value)));
        flawed
            .take(LISTED)
            .chain(put.map(|(index, _)| (index, "the reply starts with this value".to_owned())))
            .collect()
    }
}
