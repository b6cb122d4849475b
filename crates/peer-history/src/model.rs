//! Linearizability for a model that the user writes.
//!
//! The module `search` needs a state machine with numbered states. Here, a step clones the user's
//! model, applies the request, and compares the result with the recorded reply. Equal values of the
//! model get the same number, so the search notices when two orders lead to the same state.
//!
//! ```text
//! state 0, Counter(0)    add 2 → timeout    state 1, Counter(2): without a reply, any result fits
//! state 1, Counter(2)    add 1 → 3          state 2, Counter(3)
//! state 0, Counter(0)    add 1 → 3          impossible: the model returns 1
//! ```

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use peer_base::diag::violation_kind::ViolationKind;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::checker::{Budget, Checker, Clue, Finding, Op};
use super::linearizable::{self, Classifier, KeyMachine};
use super::numbering::Numbering;
use super::search::{ActionId, StateId, StateMachine};

/// How many of the possible replies a report lists.
const MAX_SHOWN_REPLIES: usize = 4;
/// The estimated overhead of one state in the tables and the allocator, in bytes.
const STATE_OVERHEAD_BYTES: usize = 128;

/// A sequential model of your system. A value of this type is the state of one key, and each key
/// starts with the default value.
///
/// Needs the feature `faults`.
///
/// Unknown outcomes make the check slower than with the built-in checkers, because only those know
/// which unknown operations cannot matter.
///
/// Do not use a model for isolation levels. A model of all keys checks strict serializability, and
/// so blames a correct database at any weaker level. Use [`Lists`](super::Lists) instead.
///
/// ```
/// use peer::history::{History, Model, Verdict};
///
/// #[derive(Clone, Default, PartialEq, Eq, Hash)]
/// struct Counter(u64);
///
/// impl Model for Counter {
///     type Input = u64;
///     type Output = u64;
///
///     fn apply(&mut self, amount: &u64) -> u64 {
///         self.0 += amount;
///         self.0
///     }
/// }
///
/// let history = History::<Counter>::new();
/// history.client(0).invoke("visits", 2).unknown("timed out");
/// history.client(1).invoke("visits", 1).ok(3);
/// assert_eq!(history.verdict(), Verdict::Valid);
/// ```
pub trait Model: Clone + Default + Eq + Hash + 'static {
    /// A request, usually an enum.
    type Input: Clone + Debug + PartialEq + Send + Serialize + DeserializeOwned;
    /// A reply.
    type Output: Clone + Debug + PartialEq + Send + Serialize + DeserializeOwned;

    /// Executes a request, and returns the correct reply. This method must be deterministic, and
    /// must accept any request in any state.
    fn apply(&mut self, input: &Self::Input) -> Self::Output;

    /// Returns whether a request is a read, which never changes the state. Implementing this method
    /// speeds up the check. It also lets the check return `Vacuous` if all reads fail, or all
    /// changes do.
    fn is_read(_input: &Self::Input) -> bool {
        false
    }
}

impl<M: Model> Checker for M {
    type Input = <M as Model>::Input;
    type Output = <M as Model>::Output;
    type Rules = ();

    fn describe(input: &Self::Input, output: Option<&Self::Output>) -> String {
        match output {
            Some(output) => format!("{input:?} → {output:?}"),
            None => format!("{input:?}"),
        }
    }

    fn only_reads(input: &Self::Input) -> bool {
        <M as Model>::is_read(input)
    }

    fn check(operations: &[&Op<Self>], (): (), budget: Budget) -> Finding {
        linearizable::check(operations, ModelMachine::<M>::new(operations), budget)
    }
}

/// Runs a user's model as the state machine of the search. Its actions are operation indices.
struct ModelMachine<'a, M: Model> {
    operations: &'a [&'a Op<M>],
    states: Numbering<Rc<M>>,
    /// One operation index for each distinct request that got no reply. All operations that have
    /// this request and no reply share that index as their action, which makes them interchangeable
    /// for the search.
    unanswered: Vec<usize>,
    used_bytes: usize,
}

impl<'a, M: Model> ModelMachine<'a, M> {
    fn new(operations: &'a [&'a Op<M>]) -> Self {
        let mut states = Numbering::new();
        states.add(Rc::new(M::default()));
        Self {
            operations,
            states,
            unanswered: Vec::new(),
            used_bytes: 0,
        }
    }

    /// Returns the state that stands for `model`, and numbers it if it is new.
    fn add_state(&mut self, model: M) -> StateId {
        let next_free_state = self.states.values.len();
        let state = self.states.add(Rc::new(model));
        if state == next_free_state {
            self.used_bytes += estimate_bytes::<M>(&self.states.values[state]);
        }
        state
    }
}

impl<M: Model> StateMachine for ModelMachine<'_, M> {
    fn step(&mut self, state: StateId, action: ActionId) -> Option<StateId> {
        let operation = self.operations[action];
        let mut model = M::clone(&self.states.values[state]);

        let correct_reply = model.apply(&operation.input);
        if let Some(recorded_reply) = operation.output()
            && *recorded_reply != correct_reply
        {
            return None;
        }
        Some(self.add_state(model))
    }

    fn used_bytes(&self) -> usize {
        self.used_bytes
    }
}

impl<M: Model> KeyMachine for ModelMachine<'_, M> {
    fn is_read(&self, operation: usize) -> bool {
        M::is_read(&self.operations[operation].input)
    }

    fn add_action(&mut self, index: usize) -> Option<ActionId> {
        let operation = self.operations[index];
        if operation.is_ok() {
            return Some(index);
        }

        let has_same_request = |other: &&usize| self.operations[**other].input == operation.input;
        if let Some(&shared_action) = self.unanswered.iter().find(has_same_request) {
            return Some(shared_action);
        }
        self.unanswered.push(index);
        Some(index)
    }

    fn clues(&self, wrong: usize, states: &BTreeSet<StateId>) -> Vec<Clue> {
        let request = &self.operations[wrong].input;
        let mut possible_replies = BTreeSet::new();
        for &state in states {
            let mut model = M::clone(&self.states.values[state]);
            let reply = model.apply(request);
            possible_replies.insert(format!("{reply:?}"));
        }

        let mut shown: Vec<&str> = possible_replies.iter().map(String::as_str).collect();
        if shown.len() > MAX_SHOWN_REPLIES {
            shown.truncate(MAX_SHOWN_REPLIES);
            shown.push("…");
        }
        let note = format!("the model returns {}", shown.join(" or "));
        vec![Clue::new(wrong, note)]
    }

    fn classifier(&self) -> impl Classifier {
        self
    }
}

impl<M: Model> Classifier for &ModelMachine<'_, M> {
    /// A reply is out of date if it is right in a state that the search has passed through.
    fn classify(&self, wrong: usize) -> ViolationKind {
        let operation = self.operations[wrong];
        let was_right_earlier = self.states.values.iter().any(|state| {
            let reply = M::clone(state).apply(&operation.input);
            operation.output() == Some(&reply)
        });

        if was_right_earlier {
            ViolationKind::StaleOrLost
        } else {
            ViolationKind::ImpossibleReply
        }
    }
}

/// Estimates the memory that one stored state needs, in bytes.
fn estimate_bytes<M: Model>(model: &M) -> usize {
    let mut counter = ByteCounter { bytes: 0 };
    model.hash(&mut counter);
    // Count the hashed bytes twice, because half of a collection's capacity may be unused.
    STATE_OVERHEAD_BYTES + size_of::<M>() + 2 * counter.bytes
}

/// A hasher that only counts the bytes that it receives. Hashing a value with it estimates the
/// value's size, including its heap data.
struct ByteCounter {
    bytes: usize,
}

impl Hasher for ByteCounter {
    fn write(&mut self, bytes: &[u8]) {
        self.bytes += bytes.len().max(size_of::<usize>());
    }

    fn finish(&self) -> u64 {
        self.bytes as u64
    }
}
