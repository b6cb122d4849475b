//! The seccomp filter that suspends the socket calls of a test's threads and child processes, and
//! the thread that answers them.
//!
//! ```text
//! a filtered thread              the thread "peer-sockets"
//! connect(5, 198.19.3.1:80)
//!   is suspended                 reads the address from the memory of the thread
//!                                replaces 5 with a socket in the network 198.19.3.0/24
//!   continues, with the new 5    lets the call continue
//! ```
//!
//! A signal cancels a suspended call until the answering thread has received it, and before Linux
//! 5.19 until that thread has answered. The call then fails with `EINTR` unless the handler has
//! `SA_RESTART`. So the wrappers, which move their sockets themselves, exempt their calls from the
//! filter with [`exempt_descriptor`].
//!
//! Child processes have no wrappers. Tracing them would protect their calls, but would lock out
//! debuggers and sanitizers.
//!
//! One listener serves all networks, and lives as long as any thread has the filter. Only the
//! harness's worker threads install the filter, after the I/O thread has started, so libtest's
//! threads, the keeper and the nodes never have it. It is not applied to the threads that already
//! exist, because plain tests could then no longer use `sudo`.

use std::cell::Cell;
use std::io;
use std::os::fd::RawFd;
use std::sync::mpsc;

use peer_base::util::threads;
use peer_seccomp::{Answer, Filter, Listener, Notification, Rule};
use rustix::io::Errno;

use super::memory::{MemoryReader, ReadOutcome};
use super::redirect::{self, Route};
use super::suspended::SocketMover;
use super::{destination, refusal};

/// The index of the argument of `sendto` that has the length of the address.
const SENDTO_ADDRESS_LENGTH: usize = 5;

const SUSPENDED_CALLS: [Rule; 6] = [
    Rule::always(libc::SYS_connect),
    Rule::always(libc::SYS_bind),
    Rule::always(libc::SYS_sendmsg),
    Rule::always(libc::SYS_sendmmsg),
    // Only if the address length is not 0. This skips `send`, which is `sendto` without an address.
    Rule::any_bit(libc::SYS_sendto, SENDTO_ADDRESS_LENGTH, u32::MAX),
    // After this call, the memory of the process may no longer be opened.
    Rule::always(libc::SYS_prctl).when(0, libc::PR_SET_DUMPABLE as u32),
];

/// Intercepts every socket system call that takes an address. This applies to the calling thread,
/// and to the threads and child processes that it starts later.
pub fn redirect_thread() -> io::Result<()> {
    if is_installed() {
        return Ok(());
    }

    // Start the thread that answers the intercepted system calls before installing the filter, so
    // that this new thread does not inherit the filter. The thread exits after the last filtered
    // thread has exited.
    let (listener_sender, listener_receiver) = mpsc::channel();
    threads::spawn("peer-sockets", move || {
        for listener in listener_receiver {
            answer_calls(&listener);
        }
    })?;

    let filter = Filter::new(&SUSPENDED_CALLS).except_tagged(filter_tag());
    let listener = filter
        .install()
        .map_err(|error| refusal::explain_filter_error(&error))?;
    listener_sender.send(listener).map_err(io::Error::other)
}

/// Returns a number that identifies the filters of this process. As a descriptor, it is negative
/// and so invalid.
fn filter_tag() -> u32 {
    let sign_bit = 1 << 31;
    sign_bit | redirect::owner_pid().unwrap_or_default()
}

/// Whether the calling thread has the filter. Only then does a `connect` on the descriptor
/// [`filter_tag`] succeed, because the answering thread recognizes that call.
pub(super) fn is_installed() -> bool {
    loop {
        let fd = filter_tag() as usize;
        // SAFETY: the descriptor is invalid, so the kernel reads nothing.
        let status = unsafe { libc::syscall(libc::SYS_connect, fd, 0_usize, 0_usize) };
        if status == 0 {
            return true;
        }
        if io::Error::last_os_error().kind() != io::ErrorKind::Interrupted {
            return false;
        }
    }
}

/// Returns the argument to pass in place of `fd`, so that the filter does not suspend a system
/// call. Its upper half has the tag, which the filter sees and the system call ignores. Returns
/// `None` if the calling thread has no seccomp filter at all.
pub(super) fn exempt_descriptor(fd: RawFd) -> Option<usize> {
    // SAFETY: this operation has no arguments, and changes nothing.
    let seccomp_mode = unsafe { libc::prctl(libc::PR_GET_SECCOMP) };
    if seccomp_mode <= 0 {
        return None;
    }

    let tagged = (u64::from(filter_tag()) << 32) | u64::from(fd as u32);
    usize::try_from(tagged).ok()
}

/// Answers the suspended calls of one filter, until no thread has that filter.
fn answer_calls(listener: &Listener) {
    block_signals();
    let mut memory = MemoryReader::default();
    let mut mover = SocketMover::default();

    while let Ok(Some(call)) = listener.next() {
        let answer = match call.call {
            // This call comes from `is_installed`.
            Some(libc::SYS_connect) if call.args[0] as u32 == filter_tag() => Answer::Value(0),
            // This is `PR_SET_DUMPABLE`, after which the caller's memory may no longer be opened.
            Some(libc::SYS_prctl) => {
                memory.keep_open(call.tid);
                Answer::Continue
            }
            _ => match redirect_call(&call, listener, &memory, &mut mover) {
                Ok(()) => Answer::Continue,
                Err(error) => Answer::Error(redirect::errno_of_failed_move(&error)),
            },
        };
        listener.answer(&call, answer);
    }
}

/// Moves the socket of a suspended call, if the call addresses a test network.
fn redirect_call(
    call: &Notification,
    listener: &Listener,
    memory: &MemoryReader,
    mover: &mut SocketMover,
) -> io::Result<()> {
    match find_route(call, memory)? {
        Some(route) => mover.move_socket(&route, listener, call),
        None => Ok(()),
    }
}

/// Returns the test network that a call addresses, if any. Fails if that is unknown, because the
/// call might then send packets for a node through the machine's own network.
fn find_route(call: &Notification, memory: &MemoryReader) -> io::Result<Option<Route>> {
    let Some(number) = call.call else {
        return Ok(None);
    };

    let was_denied = Cell::new(false);
    let read = |pointer, bytes: &mut [u8]| {
        let outcome = memory.read(call.tid, pointer, bytes);
        if outcome == ReadOutcome::Inaccessible {
            was_denied.set(true);
        }
        outcome == ReadOutcome::Filled
    };
    let route = destination::find(number, call.args, read, Route::to);

    if was_denied.get()
        && redirect::has_had_network()
        && destination::may_send_to_ip(number, call.args)
    {
        return Err(Errno::PERM.into());
    }
    Ok(route)
}

/// Blocks all signals on this thread, as `epoll::transfer_in_process` requires.
fn block_signals() {
    // SAFETY: the signal set is a valid local.
    unsafe {
        let mut all_signals = std::mem::zeroed();
        libc::sigfillset(&raw mut all_signals);
        libc::pthread_sigmask(
            libc::SIG_SETMASK,
            &raw const all_signals,
            std::ptr::null_mut(),
        );
    }
}
