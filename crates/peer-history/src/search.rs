//! Searches for an order of concurrent operations that explains every reply.
//!
//! The search is depth first, and remembers dead ends. An operation without a reply may take effect
//! at any later time, so such operations would make the search exponential. The search therefore
//! tries them last, and only where they affect the state.
//!
//! Faults leave many operations without a reply, which is why `peer` has its own checker. The
//! built-in checkers also merge all states that no reply can distinguish. `tests/porcupine`
//! compares the verdicts with those of porcupine-rs.

use std::collections::{BTreeSet, HashMap};
use std::rc::Rc;
use std::time::Duration;

use super::checker::Budget;

/// The number of search steps between two checks of the deadline.
const STEPS_PER_READING: usize = 64;
/// The estimated memory use of one stored `Position`, in bytes. It includes the overhead of the
/// hash table and the allocator, but not the lists of calls.
const POSITION_BYTES: usize = 256;

/// The number that identifies a state of a [`Machine`]. The initial state is 0.
pub(super) type StateId = usize;

/// A state machine whose states and actions are identified by numbers.
pub(super) trait Machine {
    /// Returns the state after an action, or `None` if the action's recorded reply is impossible in
    /// this state.
    fn step(&mut self, state: StateId, action: usize) -> Option<StateId>;

    /// Returns the memory used by the machine's states, in bytes.
    fn bytes(&self) -> usize {
        0
    }
}

/// An operation that the search must place in the sequential order.
pub(super) struct Call {
    /// The index of the operation among the operations of its key.
    pub(super) operation: usize,
    /// The state machine action that models this operation. Calls with the same action are
    /// interchangeable.
    pub(super) action: usize,
    /// Whether the operation leaves the state unchanged whenever its reply is correct.
    pub(super) is_read: bool,
    pub(super) begin: Duration,
    /// When the reply arrived, or `Duration::MAX` if there was no reply.
    pub(super) end: Duration,
}

pub(super) enum Searched {
    Found,
    /// No order explains all replies. Holds the first operation whose reply cannot be explained,
    /// and the states in which the search tried that operation.
    Impossible(usize, BTreeSet<StateId>),
    OutOfSteps,
    OutOfTime,
    OutOfMemory,
}

#[derive(Default, PartialEq, Eq, Hash)]
struct Position {
    state: StateId,
    /// How many calls have begun.
    begun: usize,
    /// The "open" calls, sorted by reply time. They have begun and have a reply, but are not yet
    /// placed in the order.
    open: Vec<usize>,
}

/// The "spare" calls, sorted by index. They have begun but never got a reply, so placing them in
/// the order is optional.
type Spare = Rc<Vec<usize>>;

#[derive(Default)]
struct Frame {
    position: Position,
    spare: Spare,
    /// How many of the open and spare calls were tried.
    tried: usize,
    /// The previous state, if this frame was reached by placing a spare call.
    before_spare: Option<StateId>,
}

struct Search<'a> {
    machine: &'a mut dyn Machine,
    /// All calls, sorted by end time.
    calls: &'a [Call],
    by_begin: Vec<usize>,
    /// The search positions that are known to fail, indexed by their first open call.
    dead_ends: Vec<HashMap<Position, Vec<Spare>>>,
}

pub(super) fn search(machine: &mut dyn Machine, calls: &mut [Call], budget: Budget) -> Searched {
    calls.sort_by_key(|call| call.end);
    let mut by_begin: Vec<usize> = (0..calls.len()).collect();
    by_begin.sort_by_key(|call| calls[*call].begin);
    let dead_ends = calls.iter().map(|_| HashMap::new()).collect();
    Search {
        machine,
        calls,
        by_begin,
        dead_ends,
    }
    .run(budget)
}

impl Search<'_> {
    fn run(mut self, budget: Budget) -> Searched {
        let mut stack = vec![self.begin_calls(Frame::default())];
        let (mut bytes, mut furthest) = (0, 0);
        for step in 0..budget.steps {
            let Some(frame) = stack.last_mut() else {
                let states = self.dead_ends[furthest]
                    .keys()
                    .map(|position| position.state);
                return Searched::Impossible(self.calls[furthest].operation, states.collect());
            };
            let Some(&due) = frame.position.open.first() else {
                return Searched::Found;
            };
            if bytes + self.machine.bytes() > budget.bytes {
                return Searched::OutOfMemory;
            }
            if step % STEPS_PER_READING == 0 && budget.deadline.remaining().is_zero() {
                return Searched::OutOfTime;
            }
            if let Some((choice, state)) = self.choose(frame) {
                let next = self.place(frame, choice, state);
                if !self.is_dead_end(&next) {
                    let spare = if Rc::ptr_eq(&next.spare, &frame.spare) {
                        0
                    } else {
                        next.spare.capacity()
                    };
                    bytes += POSITION_BYTES
                        + size_of::<usize>() * (next.position.open.capacity() + spare);
                    stack.push(next);
                }
            } else if let Some(Frame {
                position, spare, ..
            }) = stack.pop()
            {
                furthest = furthest.max(due);
                let known = self.dead_ends[due].entry(position).or_default();
                known.retain(|other| !is_subset(other, &spare));
                known.push(spare);
            }
        }
        Searched::OutOfSteps
    }

    /// Returns the next call to try, and the state after that call. The call is given as an index
    /// that counts the open calls first, and then the spare calls.
    fn choose(&mut self, frame: &mut Frame) -> Option<(usize, StateId)> {
        let (calls, state) = (self.calls, frame.position.state);
        let (open, spare) = (&frame.position.open[..], &frame.spare[..]);
        let count = open.len() + spare.len();
        // If an open read matches the current state, place it now and try no alternative. A read
        // does not change the state, so this choice cannot rule out a valid order.
        let fits = |call: &usize| {
            calls[*call].is_read && self.machine.step(state, calls[*call].action).is_some()
        };
        if frame.tried == 0
            && let Some(read) = open.iter().position(fits)
        {
            frame.tried = count;
            return Some((read, state));
        }
        let call = |choice: usize| {
            &calls[if choice < open.len() {
                open[choice]
            } else {
                spare[choice - open.len()]
            }]
        };
        while frame.tried < count {
            let choice = frame.tried;
            frame.tried += 1;
            let Call {
                action,
                is_read: false,
                ..
            } = *call(choice)
            else {
                continue;
            };
            let Some(next) = self.machine.step(state, action) else {
                continue;
            };
            let is_useless_spare =
                choice >= open.len() && (next == state || Some(next) == frame.before_spare);
            // The last placed call was a spare call. Skip this call if it leads to the same state
            // without that spare call, because the previous frame tries that order and keeps the
            // spare call available.
            let leads_to_next = |before| self.machine.step(before, action) == Some(next);
            // Among interchangeable calls, try only the one that must be placed soonest.
            let is_interchangeable = |earlier| call(earlier).action == action;
            let is_pointless = is_useless_spare
                || frame.before_spare.is_some_and(leads_to_next)
                || (0..choice).any(is_interchangeable);
            if !is_pointless {
                return Some((choice, next));
            }
        }
        None
    }

    fn place(&self, frame: &Frame, choice: usize, state: StateId) -> Frame {
        let (mut open, mut spare) = (frame.position.open.clone(), Rc::clone(&frame.spare));
        let of_spare = choice.checked_sub(open.len());
        match of_spare {
            Some(choice) => Rc::make_mut(&mut spare).remove(choice),
            None => open.remove(choice),
        };
        let position = Position {
            state,
            begun: frame.position.begun,
            open,
        };
        self.begin_calls(Frame {
            position,
            spare,
            tried: 0,
            before_spare: of_spare.map(|_| frame.position.state),
        })
    }

    /// Adds to the frame all calls that begin before the earliest reply of an open call.
    fn begin_calls(&self, mut frame: Frame) -> Frame {
        let Position { begun, open, .. } = &mut frame.position;
        while let Some(&next) = self.by_begin.get(*begun)
            && open
                .first()
                .is_none_or(|due| self.calls[next].begin <= self.calls[*due].end)
        {
            let list = if self.calls[next].end == Duration::MAX {
                Rc::make_mut(&mut frame.spare)
            } else {
                &mut *open
            };
            list.insert(list.partition_point(|call| *call < next), next);
            *begun += 1;
        }
        frame
    }

    /// Returns whether the frame is known to fail. If a position has failed with some set of spare
    /// calls, it also fails with any subset of them.
    fn is_dead_end(
        &self,
        Frame {
            position, spare, ..
        }: &Frame,
    ) -> bool {
        let known = position
            .open
            .first()
            .and_then(|due| self.dead_ends[*due].get(position));
        known.is_some_and(|known| known.iter().any(|other| is_subset(spare, other)))
    }
}

fn is_subset(part: &Spare, whole: &Spare) -> bool {
    let mut rest = whole.iter();
    Rc::ptr_eq(part, whole)
        || part.len() <= whole.len() && part.iter().all(|call| rest.any(|other| other == call))
}
