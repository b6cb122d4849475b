//! Reads one future from the memory of a process. The process keeps running, so any value may be
//! garbage.

use std::collections::HashMap;
use std::sync::Arc;

use peer_base::diag::stack_frame::StackFrame;

use super::library::{Meaning, Queue, Route};
use super::plan::{Plan, Plans, Step};
use crate::traced::actor::{Actor, Holding, Resource, Wait, WaitKind};
use crate::traced::memory::Reader;

/// Limits on reading one task: the number of values, the nesting depth, and the number of futures
/// per slice.
const VALUES: u32 = 4000;
const DEPTH: u32 = 200;
const ELEMENTS: u64 = 64;
/// Limits on reading one channel: the number of message blocks, and the number of values in them.
const BLOCKS: usize = 8;
const QUEUED_VALUES: u32 = 1000;

/// Interned lists of stack frames, which identical tasks share. The key is a list of pointers: one
/// to the name of the awaited function, and one to each frame.
pub(super) type Interned = HashMap<Vec<usize>, Arc<[StackFrame]>>;

/// Context that a value inherits from the futures that enclose it.
#[derive(Clone, Copy, Default)]
struct Around {
    depth: u32,
    purpose: Option<(WaitKind, &'static str)>,
    is_handler: bool,
}

pub(super) struct Walk<'a> {
    plans: &'a mut Plans,
    interned: &'a mut Interned,
    memory: Reader<'a>,
    /// The load base of the executable.
    base: u64,
    left: u32,
    followed: Vec<(u64, *const Plan)>,
    /// The user functions that enclose the current value, outermost first. `holds` and `waits` list
    /// what these functions hold and await.
    frames: Vec<&'static StackFrame>,
    holds: Vec<Holding>,
    waits: Vec<(Wait, &'static str)>,
    found: Vec<Actor>,
}

impl<'a> Walk<'a> {
    pub(super) fn new(
        plans: &'a mut Plans,
        interned: &'a mut Interned,
        memory: Reader<'a>,
        base: u64,
    ) -> Self {
        let (followed, frames, holds, waits, found) = Default::default();
        Self {
            plans,
            interned,
            memory,
            base,
            left: VALUES,
            followed,
            frames,
            holds,
            waits,
            found,
        }
    }

    /// Returns an actor for each innermost user function in a future. With `select!` or `join!`,
    /// there may be several.
    pub(super) fn branches(mut self, plan: &'static Plan, address: u64) -> Vec<Actor> {
        self.value(plan, address, Around::default());
        self.found
    }

    /// Returns the resources that one local variable of a thread holds.
    pub(super) fn holdings(mut self, plan: &'static Plan, address: u64) -> Vec<Holding> {
        self.value(plan, address, Around::default());
        self.holds
    }

    fn value(&mut self, plan: &'static Plan, address: u64, mut around: Around) {
        if self.left == 0 || around.depth == DEPTH {
            return;
        }
        (self.left, around.depth) = (self.left - 1, around.depth + 1);
        let (steps, is_handler) = (self.plans.steps(plan), around.is_handler);
        let (holds, waits, found) = (self.holds.len(), self.waits.len(), self.found.len());
        for (offset, step) in steps {
            self.step(step, address.wrapping_add(*offset), &mut around);
        }
        if let [(_, Step::Function(_, callee)), ..] = steps {
            let mut waits = self.waits.split_off(waits);
            // A timer that is awaited together with something else is a timeout for that other
            // wait.
            let is_timer = |(wait, _): &(Wait, &str)| wait.kind == WaitKind::Timer;
            let has_timeout = waits.iter().any(is_timer);
            if !waits.iter().all(is_timer) {
                waits.retain(|wait| !is_timer(wait));
            }
            let has_inner = self.found[found..]
                .iter()
                .any(|branch| !branch.frames.is_empty());
            if !has_inner || waits.iter().any(|(wait, _)| wait.kind.is_contention()) {
                self.add_branch(callee, &waits, is_handler);
            }
            self.found[found..]
                .iter_mut()
                .for_each(|branch| branch.has_timeout |= has_timeout);
            self.frames.pop();
            self.holds.truncate(holds);
        }
    }

    /// Executes one step of a plan. Returns `None` if memory cannot be read.
    fn step(&mut self, step: &'static Step, at: u64, around: &mut Around) -> Option<()> {
        match step {
            Step::Function(frame, _) => self.frames.push(frame),
            Step::Purpose(kind, name) => around.purpose = around.purpose.or(Some((*kind, name))),
            Step::Handler => around.is_handler = true,
            Step::Carrier(plan) => self.carrier(plan, at, *around),
            Step::Messages(queue, plan) => {
                // Read the queue with a separate limit on the number of values. Otherwise a long
                // queue could use up the limit for the whole task.
                let (holds, left) = (self.holds.len(), self.left);
                self.left = QUEUED_VALUES.min(left / 4);
                let budget = self.left;
                self.messages(queue, plan, at, *around);
                self.left += left - budget;
                let queued =
                    self.holds
                        .split_off(holds)
                        .into_iter()
                        .filter_map(|held| match held {
                            Holding::Sure(Resource::Memory(address)) => {
                                Some(Holding::Queued(address))
                            }
                            _ => None,
                        });
                self.holds.extend(queued);
            }
            Step::Doubtful(plan) => {
                let holds = self.holds.len();
                self.value(plan, at, *around);
                let held = self.holds.split_off(holds);
                self.holds
                    .extend(held.into_iter().filter_map(Holding::doubted));
            }
            Step::Known(meaning, name) => self.known(*meaning, name, at, around)?,
            Step::Enum((offset, size), variants) => {
                let tag = self.memory.number(at.wrapping_add(*offset), *size)?;
                let variant = |value| variants.iter().find(|(other, _)| *other == value);
                self.value(
                    variant(Some(tag)).or_else(|| variant(None))?.1?,
                    at,
                    *around,
                );
            }
            Step::Pointer(plan) => self.follow(plan, at, *around)?,
            Step::Object { pointer, vtable } => {
                let vtable = self
                    .memory
                    .word(at.wrapping_add(*vtable))?
                    .checked_sub(self.base)?;
                let plan = self.plans.of_object(vtable)?;
                self.follow(plan, at.wrapping_add(*pointer), *around)?;
            }
            Step::Slice {
                pointer,
                length,
                stride,
                element,
            } => {
                let start = self.address(at, Route(*pointer, 0))?;
                for index in 0..self.memory.word(at.wrapping_add(*length))?.min(ELEMENTS) {
                    self.value(
                        element,
                        start.wrapping_add(stride.wrapping_mul(index)),
                        *around,
                    );
                }
            }
        }
        Some(())
    }

    /// Reads a library future that transports requests over a connection (a "carrier"). Each
    /// request handler inside it is recorded as holding the connection.
    ///
    /// A carrier without handlers becomes an actor itself. In the wait-for graph, that actor links
    /// the tasks that await its replies to the other end of the connection.
    fn carrier(&mut self, plan: &'static Plan, address: u64, around: Around) {
        let (holds, waits, found) = (self.holds.len(), self.waits.len(), self.found.len());
        self.value(plan, address, around);
        let holds = self.holds.split_off(holds);
        self.waits.truncate(waits);
        self.waits.push((
            Wait {
                kind: WaitKind::Io,
                resource: None,
            },
            "",
        ));
        let is_connection = |held: &&Holding| {
            matches!(
                held,
                Holding::Sure(Resource::Socket(_) | Resource::Stream(..))
            )
        };
        let connection = holds.iter().find(is_connection).copied();
        if self.found.len() > found {
            return self.found[found..]
                .iter_mut()
                .for_each(|handler| handler.holds.extend(connection));
        }
        let has_multiplexer = holds
            .iter()
            .any(|held| matches!(held, Holding::Multiplexer(_)));
        let waits = match connection {
            Some(Holding::Sure(it)) if !has_multiplexer => vec![Wait {
                kind: WaitKind::Io,
                resource: Some(it),
            }],
            _ => Vec::new(),
        };
        self.found.push(Actor {
            waits,
            holds,
            ..Actor::default()
        });
    }

    fn messages(
        &mut self,
        queue: &Queue,
        plan: &'static Plan,
        receiver: u64,
        around: Around,
    ) -> Option<()> {
        let (mut block, position) = (
            self.word(receiver, queue.head)?,
            self.word(receiver, queue.position)?,
        );
        for _ in 0..BLOCKS {
            let [start, filled, next] = [queue.start, queue.filled, queue.next]
                .map(|offset| self.memory.word(block.wrapping_add(offset)));
            let (start, filled) = (start?, filled?);
            for slot in (position.saturating_sub(start)..queue.slots_in_block)
                .filter(|slot| filled >> slot & 1 == 1)
            {
                self.value(
                    plan,
                    block.wrapping_add(queue.slots + slot * queue.message.size),
                    around,
                );
            }
            block = next.filter(|next| *next != 0)?;
        }
        Some(())
    }

    fn follow(&mut self, plan: &'static Plan, pointer: u64, around: Around) -> Option<()> {
        let target = (
            self.address(pointer, Route(0, 0))?,
            std::ptr::from_ref(plan),
        );
        if !self.followed.contains(&target) {
            self.followed.push(target);
            self.value(plan, target.0, around);
        }
        Some(())
    }

    fn known(
        &mut self,
        meaning: Meaning,
        name: &'static str,
        at: u64,
        around: &Around,
    ) -> Option<()> {
        match meaning {
            Meaning::Wait(kind, route) => {
                let (kind, name) = around.purpose.unwrap_or((kind, name));
                let resource = route
                    .and_then(|route| self.address(at, route))
                    .map(Resource::Memory);
                self.waits.push((Wait { kind, resource }, name));
            }
            Meaning::Children(routes) => {
                let resource = routes
                    .into_iter()
                    .try_fold(at, |at, route| self.address(at, route));
                // If the set is empty, `resource` is `None` and no wait is recorded. An accept loop
                // may wait on an empty `JoinSet` besides its listener.
                self.waits.push((
                    Wait {
                        kind: WaitKind::JoinAny,
                        resource: Some(Resource::Memory(resource?)),
                    },
                    name,
                ));
            }
            Meaning::Hold(route) => {
                let resource = self.address(at, route)?;
                self.holds.push(Holding::Sure(Resource::Memory(resource)));
            }
            Meaning::Receiver {
                capacity,
                sent,
                received,
                senders,
            } => {
                let capacity = capacity.and_then(|route| self.address(at, route));
                self.holds
                    .extend(capacity.map(Resource::Memory).map(Holding::Sure));
                let [sent, received, senders] =
                    [sent, received, senders].map(|route| self.word(at, route));
                // Dropping the last sender advances the sent count by one, although it adds no
                // message.
                if sent?.saturating_sub(received?) > u64::from(senders? == 0) {
                    self.holds.push(Holding::UnreadMessages {
                        received: received?,
                    });
                }
            }
            Meaning::Socket {
                descriptor,
                is_awaited,
            } => {
                let socket = Resource::Socket(self.memory.number(at.wrapping_add(descriptor), 4)?);
                self.holds.push(Holding::Sure(socket));
                self.waits.extend(is_awaited.then_some((
                    Wait {
                        kind: WaitKind::Io,
                        resource: Some(socket),
                    },
                    name,
                )));
            }
            Meaning::Stream { multiplexer, id } => {
                let stream = Resource::Stream(
                    self.address(at, multiplexer)?,
                    self.memory.number(at.wrapping_add(id), 4)?,
                );
                self.holds.push(Holding::Sure(stream));
            }
            Meaning::Multiplexer(route) => {
                let multiplexer = self.address(at, route)?;
                self.holds.push(Holding::Multiplexer(multiplexer));
            }
        }
        Some(())
    }

    fn address(&mut self, at: u64, Route(pointer, offset): Route) -> Option<u64> {
        self.memory
            .word(at.wrapping_add(pointer))
            .filter(|target| *target != 0)?
            .checked_add(offset)
    }

    fn word(&mut self, at: u64, route: Route) -> Option<u64> {
        let address = self.address(at, route)?;
        self.memory.word(address)
    }

    fn add_branch(
        &mut self,
        callee: &'static str,
        waits: &[(Wait, &'static str)],
        is_handler: bool,
    ) {
        // Name the awaited lock rather than a `Timeout` that wraps it, because the lock is more
        // informative.
        let callee = match waits {
            [(wait, name)] if wait.kind.is_contention() || callee.ends_with("::Timeout") => name,
            _ => callee,
        };
        let mut key = vec![callee.as_ptr().addr()];
        key.extend(
            self.frames
                .iter()
                .map(|frame| std::ptr::from_ref(*frame).addr()),
        );
        let frames = self.interned.entry(key).or_insert_with(|| {
            let callee = (!callee.is_empty()).then(|| StackFrame::in_library(callee.to_owned()));
            callee
                .into_iter()
                .chain(self.frames.iter().rev().copied().cloned())
                .collect()
        });
        let (waits, holds) = (
            waits.iter().map(|(wait, _)| *wait).collect(),
            self.holds.clone(),
        );
        self.found.push(Actor {
            frames: Arc::clone(frames),
            waits,
            holds,
            is_handler,
            ..Actor::default()
        });
    }
}
