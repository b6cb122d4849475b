//! Linearizability for a model that the user writes.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::rc::Rc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::checker::{Budget, Checker, Clue, Finding, Op};
use super::linearizable::{self, Numbering, Translation};
use super::search::{Machine, StateId};

/// How many of the possible replies a report lists.
const LISTED: usize = 4;
/// The estimated overhead of one state in the tables and the allocator, in bytes.
const STATE_BYTES: usize = 128;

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
        output.map_or_else(
            || format!("{input:?}"),
            |output| format!("{input:?} → {output:?}"),
        )
    }

    fn only_reads(input: &Self::Input) -> bool {
        <M as Model>::is_read(input)
    }

    fn check(operations: &[&Op<Self>], (): (), budget: Budget) -> Finding {
        let mut states = Numbering::new();
        states.add(Rc::new(M::default()));
        linearizable::check(
            operations,
            Interpreter {
                operations,
                states,
                unknown: Vec::new(),
                bytes: 0,
            },
            budget,
        )
    }
}

/// Runs a user's model as the state machine of the search. Its actions are operation indices.
struct Interpreter<'a, M: Model> {
    operations: &'a [&'a Op<M>],
    states: Numbering<Rc<M>>,
    /// One operation index for each distinct request that got no reply. All operations that have
    /// this request and no reply share that index as their action.
    unknown: Vec<usize>,
    bytes: usize,
}

impl<M: Model> Machine for Interpreter<'_, M> {
    fn step(&mut self, state: StateId, action: usize) -> Option<StateId> {
        let (mut model, operation) = (
            M::clone(&self.states.values[state]),
            self.operations[action],
        );
        let right = model.apply(&operation.input);
        if operation.output().is_some_and(|output| *output != right) {
            return None;
        }
        let known = self.states.values.len();
        let next = self.states.add(Rc::new(model));
        if next == known {
            let mut hashed = ByteCount(0);
            self.states.values[next].hash(&mut hashed);
            // Count the hashed bytes twice, because half of a collection's capacity may be unused.
            self.bytes += STATE_BYTES + size_of::<M>() + 2 * hashed.0;
        }
        Some(next)
    }

    fn bytes(&self) -> usize {
        self.bytes
    }
}

impl<M: Model> Translation for Interpreter<'_, M> {
    fn is_read(&self, operation: usize) -> bool {
        M::is_read(&self.operations[operation].input)
    }

    fn action(&mut self, index: usize) -> Option<usize> {
        let operation = self.operations[index];
        if !operation.is_ok() {
            match self
                .unknown
                .iter()
                .find(|other| self.operations[**other].input == operation.input)
            {
                Some(same) => return Some(*same),
                None => self.unknown.push(index),
            }
        }
        Some(index)
    }

    fn clues(&self, wrong: usize, states: &BTreeSet<StateId>) -> Vec<Clue> {
        let reply = |state: &StateId| {
            M::clone(&self.states.values[*state]).apply(&self.operations[wrong].input)
        };
        let replies: BTreeSet<String> = states
            .iter()
            .map(|state| format!("{:?}", reply(state)))
            .collect();
        let more = if replies.len() > LISTED {
            " or …"
        } else {
            ""
        };
        let listed: Vec<String> = replies.into_iter().take(LISTED).collect();
        vec![(
            wrong,
            format!("the model returns {}{more}", listed.join(" or ")),
        )]
    }
}

/// A hasher that only counts the bytes that it receives. Hashing a value with it estimates the
/// value's size, including its heap data.
struct ByteCount(usize);

impl Hasher for ByteCount {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len().max(size_of::<usize>());
    }

    fn finish(&self) -> u64 {
        self.0 as u64
    }
}
