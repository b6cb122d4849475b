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
use crate::traced::tasks::{BOUNDED_CHANNELS, PARKING_LOCKS, TaskReader};
use crate::traced::thread::Thread;

/// The size of a futex word, in bytes.
const FUTEX_SIZE: u64 = 4;

/// Reads what the threads of one running process wait for and hold.
pub(super) struct ThreadReader<'a> {
    pub(super) pid: u32,
    pub(super) memory: &'a Memory,
    pub(super) sockets: &'a Sockets,
    /// Reads local variables. Without it, only system calls and futexes are used.
    pub(super) task_reader: Option<&'a TaskReader<'a>>,
}

impl ThreadReader<'_> {
    /// Adds to `actor` what its thread waits for and which resources it holds. Both are derived
    /// from the thread's current system call and local variables.
    pub(super) fn add_waits_and_holdings(&self, actor: &mut Actor, thread: &Thread) {
        if let Some(socket) = self.awaited_socket(thread) {
            actor.waits = vec![Wait {
                kind: WaitKind::Io,
                resource: Some(socket),
            }];
            actor.holds.push(Holding::Certain(socket));
        }
        if let Some(tid) = thread.tid {
            // A thread holds its own id, because a thread that joins it waits for that id.
            actor
                .holds
                .push(Holding::Certain(Resource::Thread(tid.into())));
        }

        for wait in &mut actor.waits {
            if let Some(resource) = self.awaited_resource(thread, wait.kind) {
                wait.resource = Some(resource);
            }
        }

        // Skip a thread in `block_on`, because its future is read separately, as a task.
        if !actor.only_awaits_future()
            && let Some(task_reader) = self.task_reader
        {
            actor.holds.extend(task_reader.read_holdings(thread));
        }

        // A guard that was moved into the wait of a condition variable has released its lock, so
        // the thread is not even a doubtful holder of that lock.
        let released = possibly_released_locks(actor, thread);
        actor.holds.retain(|holding| match holding {
            Holding::Doubtful(lock) => !released.contains(lock),
            _ => true,
        });
    }

    /// Returns the TCP socket on which the thread is blocked in a system call.
    fn awaited_socket(&self, thread: &Thread) -> Option<Resource> {
        let call = os::blocked_call(self.pid, thread.tid?)?;
        if call.stack_pointer != thread.stack_pointer {
            // The thread has moved on since its stack was sampled.
            return None;
        }

        let descriptor = call.descriptor?;
        let is_socket = self.sockets.open.contains_key(&descriptor);
        is_socket.then_some(Resource::Socket(descriptor))
    }

    /// Returns the resource of a wait for which the address of the futex does not identify it.
    fn awaited_resource(&self, thread: &Thread, kind: WaitKind) -> Option<Resource> {
        match kind {
            // Threads that wait for these locks and channels sleep on a per-thread futex. So the
            // address of the lock or channel must be read from the `self` argument.
            WaitKind::Lock => self.read_self_argument(thread, &PARKING_LOCKS),
            WaitKind::FullChannel => self.read_self_argument(thread, &BOUNDED_CHANNELS),
            // The futex word contains the id of the joined thread. The kernel clears the word when
            // that thread exits.
            WaitKind::Join => {
                let joined_tid = self
                    .memory
                    .reader()
                    .read_number(thread.futex?, FUTEX_SIZE)?;
                Some(Resource::Thread(joined_tid))
            }
            _ => None,
        }
    }

    /// If the thread is in a method of one of these types, returns the value that it was called on.
    fn read_self_argument(&self, thread: &Thread, type_paths: &[&str]) -> Option<Resource> {
        let task_reader = self.task_reader?;
        let type_path = type_paths.iter().find(|path| thread.is_in(path))?;
        let reference_type = format!("&{type_path}");

        thread
            .physical_frames
            .iter()
            .filter(|frame| frame.function.contains(type_path))
            .find_map(|frame| task_reader.read_local_pointer(frame, &reference_type))
            .map(Resource::Memory)
    }
}

/// If the thread has released a lock to wait on a condition variable, returns stack words that
/// include the address of that lock.
fn possibly_released_locks<'a>(actor: &Actor, thread: &'a Thread) -> &'a [u64] {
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
pub(super) fn guess_holders(actors: &mut [Actor], threads: &[&Thread]) {
    let without_holder = awaited_addresses_without_holder(actors);
    if without_holder.is_empty() {
        return;
    }

    for (thread, actor) in threads.iter().zip(actors) {
        // The stack of a thread in `block_on` contains many stale values.
        if actor.only_awaits_future() {
            continue;
        }

        // Exclude two false matches: a lock that the thread itself waits for, and a lock that it
        // has released to wait on a condition variable.
        let awaited = actor.awaited_address();
        let released = possibly_released_locks(actor, thread);
        let guessed: HashSet<u64> = thread
            .stack_words
            .iter()
            .filter(|word| without_holder.contains(word))
            .filter(|word| Some(**word) != awaited && !released.contains(word))
            .copied()
            .collect();
        actor.holds.extend(guessed.into_iter().map(Holding::Guess));
    }
}

/// Returns the addresses of the locks and tasks that some actor waits for, and that no actor is
/// known to hold.
fn awaited_addresses_without_holder(actors: &[Actor]) -> HashSet<u64> {
    let mut addresses: HashSet<u64> = actors
        .iter()
        .filter(|actor| actor.waits_for(WaitKind::Lock) || actor.waits_for(WaitKind::Join))
        .filter_map(Actor::awaited_address)
        .collect();

    for actor in actors {
        // If a task seems to hold the lock that it waits for, do not count it as the holder. Its
        // memory may still contain the bytes of an earlier, dropped guard for the same lock.
        let stale_lock = if actor.is_thread {
            None
        } else {
            actor.awaited_address()
        };
        for resource in actor.held_resources() {
            if let Resource::Memory(held) = resource
                && Some(held) != stale_lock
            {
                addresses.remove(&held);
            }
        }
    }
    addresses
}
