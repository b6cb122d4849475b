//! Finds out which lock, channel or connection a thread waits for, and which ones it holds.

use std::collections::BTreeSet;

use super::actor::{Actor, Holding, Resource, Wait, WaitKind};
use super::memory::Memory;
use super::sockets::Sockets;
use super::tasks::{BOUNDED_CHANNELS, PARKING_LOCKS, Tasks};
use super::thread::Thread;
use crate::os::Inspected;

/// Adds what the system call and the variables of a thread show.
pub(super) fn complete(
    actor: &mut Actor,
    thread: &Thread,
    (pid, memory, sockets): (u32, &Memory, &Sockets),
    tasks: Option<&Tasks<'_>>,
) {
    let call = thread.tid.and_then(|tid| Inspected(pid).blocked_call(tid));
    let descriptor = call.filter(|call| call.stack_pointer == thread.stack_pointer).and_then(|call| call.descriptor);
    if let Some(socket) = descriptor.filter(|it| sockets.open.contains_key(it)).map(Resource::Socket) {
        actor.waits = vec![Wait { kind: WaitKind::Io, resource: Some(socket) }];
        actor.holds.push(Holding::Sure(socket));
    }
    actor.holds.extend(thread.tid.map(|tid| Holding::Sure(Resource::Thread(tid.into()))));
    for wait in &mut actor.waits {
        // These sleep on a futex of the thread. The argument `self` has the lock or the channel.
        let argument = |types: &[&str]| {
            let name = types.iter().find(|name| thread.is_in(name))?;
            let mut calls = thread.calls.iter().filter(|call| call.function.contains(name));
            calls.find_map(|call| tasks?.pointer(call, &format!("&{name}"))).map(Resource::Memory)
        };
        let found = match wait.kind {
            WaitKind::Lock => argument(&PARKING_LOCKS),
            WaitKind::FullChannel => argument(&BOUNDED_CHANNELS),
            // The kernel clears this word, which has the id of the thread, when that ends.
            WaitKind::Join => thread.futex.and_then(|at| memory.reader().number(at, 4)).map(Resource::Thread),
            _ => None,
        };
        wait.resource = found.or(wait.resource);
    }
    // The future of a thread in `block_on` is read as a task.
    if actor.is_in_runtime || !actor.is_in_block_on() {
        actor.holds.extend(tasks.map(|tasks| tasks.held_by(thread)).unwrap_or_default());
    }
}

/// Finds the threads that may hold what no variable holds: a guard may be a temporary value, and optimized code hides its
/// variables. A guard refers to its lock, so that address is on the stack of the holder. `actors` begins with `threads`.
pub(super) fn guess(actors: &mut [Actor], threads: &[&Thread]) {
    let is_guessed = |it: &&Actor| it.waits_for(WaitKind::Lock) || it.waits_for(WaitKind::Join);
    let mut awaited: BTreeSet<u64> = actors.iter().filter(is_guessed).filter_map(Actor::awaited_address).collect();
    for actor in &*actors {
        // A task may still have the bytes of a guard that it has dropped before it waits for the same lock.
        let own = actor.awaited_address().filter(|_| !actor.is_thread);
        for resource in actor.resources() {
            if let Resource::Memory(held) = resource
                && Some(held) != own
            {
                awaited.remove(&held);
            }
        }
    }
    // A thread in `block_on` has many stale words.
    let may_hold = |actor: &Actor| !awaited.is_empty() && (actor.is_in_runtime || !actor.is_in_block_on());
    for (thread, actor) in threads.iter().zip(actors).filter(|(_, actor)| may_hold(actor)) {
        // The address is on the stacks of the waiters, too. A condition variable has released its lock.
        let own = actor.awaited_address();
        let released = if actor.waits_for(WaitKind::Event) { thread.words_of_callee() } else { &[] };
        let words = thread.words.iter().filter(|word| awaited.contains(word) && Some(**word) != own);
        let held: BTreeSet<u64> = words.filter(|word| !released.contains(word)).copied().collect();
        actor.holds.extend(held.into_iter().map(Holding::Guess));
    }
}
