//! Finds out which lock, channel or connection a thread waits for, and which ones it holds.
//!
//! A lock guard leaves the address of its lock on the holder's stack, but that address is also on
//! the stacks of waiters and of earlier holders. So the holder is found through the variables that
//! are in scope. A holder that is found only by an address on its stack remains a guess, and the
//! report calls it probable.
//!
//! A guard is found if it is a variable of an unoptimized function whose source code is available.
//! Otherwise the report lists the threads that refer to the lock. It calls one of them the probable
//! holder only if that thread spins, blocks its runtime, or is in a cycle.

use std::collections::HashSet;

use crate::os;
use crate::traced::actor::{Actor, Holding, Resource, Wait, WaitKind};
use crate::traced::memory::Memory;
use crate::traced::sockets::Sockets;
use crate::traced::tasks::{BOUNDED_CHANNELS, PARKING_LOCKS, Tasks};
use crate::traced::thread::Thread;

/// Adds to `actor` what its thread waits for and which resources it holds. Both are derived from
/// the thread's current system call and local variables.
pub(super) fn complete(
    actor: &mut Actor,
    thread: &Thread,
    (pid, memory, sockets): (u32, &Memory, &Sockets),
    tasks: Option<&Tasks<'_>>,
) {
    let call = thread.tid.and_then(|tid| os::blocked_call(pid, tid));
    let descriptor = call
        .filter(|call| call.stack_pointer == thread.stack_pointer)
        .and_then(|call| call.descriptor);
    if let Some(socket) = descriptor
        .filter(|it| sockets.open.contains_key(it))
        .map(Resource::Socket)
    {
        actor.waits = vec![Wait {
            kind: WaitKind::Io,
            resource: Some(socket),
        }];
        actor.holds.push(Holding::Sure(socket));
    }
    actor.holds.extend(
        thread
            .tid
            .map(|tid| Holding::Sure(Resource::Thread(tid.into()))),
    );
    for wait in &mut actor.waits {
        // Threads that wait for these locks and channels sleep on a per-thread futex. The futex
        // does not identify the lock or channel, so read its address from the `self` argument.
        let argument = |types: &[&str]| {
            let name = types.iter().find(|name| thread.is_in(name))?;
            let mut calls = thread
                .calls
                .iter()
                .filter(|call| call.function.contains(name));
            calls
                .find_map(|call| tasks?.pointer(call, &format!("&{name}")))
                .map(Resource::Memory)
        };
        let found = match wait.kind {
            WaitKind::Lock => argument(&PARKING_LOCKS),
            WaitKind::FullChannel => argument(&BOUNDED_CHANNELS),
            // The futex word contains the id of the joined thread. The kernel clears the word when
            // that thread exits.
            WaitKind::Join => thread
                .futex
                .and_then(|at| memory.reader().number(at, 4))
                .map(Resource::Thread),
            _ => None,
        };
        wait.resource = found.or(wait.resource);
    }
    // Skip a thread in `block_on`, because its future is read separately, as a task.
    if actor.is_in_runtime || !actor.is_in_block_on() {
        actor
            .holds
            .extend(tasks.map(|tasks| tasks.held_by(thread)).unwrap_or_default());
    }
    let released = released(actor, thread);
    actor
        .holds
        .retain(|held| !matches!(held, Holding::Doubtful(lock) if released.contains(lock)));
}

/// Returns values that include the address of the lock, if the thread has released one to wait on a
/// condition variable.
fn released<'a>(actor: &Actor, thread: &'a Thread) -> &'a [u64] {
    if actor.waits_for(WaitKind::Event) {
        thread.words_of_callee()
    } else {
        &[]
    }
}

/// Guesses which threads hold an awaited resource when no variable reveals the holder. That happens
/// if a guard is a temporary value, or if optimization hides the variables. The guess searches each
/// stack for the lock's address, because a guard points to its lock.
///
/// The first entries of `actors` correspond to `threads`.
pub(super) fn guess(actors: &mut [Actor], threads: &[&Thread]) {
    let is_guessed = |it: &&Actor| it.waits_for(WaitKind::Lock) || it.waits_for(WaitKind::Join);
    let mut awaited: HashSet<u64> = actors
        .iter()
        .filter(is_guessed)
        .filter_map(Actor::awaited_address)
        .collect();
    for actor in &*actors {
        // If a task seems to hold the lock that it waits for, do not count it as the holder. Its
        // memory may still contain the bytes of an earlier, dropped guard for the same lock.
        let own = actor.awaited_address().filter(|_| !actor.is_thread);
        for resource in actor.resources() {
            if let Resource::Memory(held) = resource
                && Some(held) != own
            {
                awaited.remove(&held);
            }
        }
    }
    // Skip threads in `block_on`, whose stacks contain many stale values.
    let may_hold =
        |actor: &Actor| !awaited.is_empty() && (actor.is_in_runtime || !actor.is_in_block_on());
    for (thread, actor) in threads
        .iter()
        .zip(actors)
        .filter(|(_, actor)| may_hold(actor))
    {
        // Exclude two false matches: a lock that the thread itself waits for, and a lock that it
        // released to wait on a condition variable.
        let (own, released) = (actor.awaited_address(), released(actor, thread));
        let words = thread
            .words
            .iter()
            .filter(|word| awaited.contains(word) && Some(**word) != own);
        let held: HashSet<u64> = words
            .filter(|word| !released.contains(word))
            .copied()
            .collect();
        actor.holds.extend(held.into_iter().map(Holding::Guess));
    }
}
