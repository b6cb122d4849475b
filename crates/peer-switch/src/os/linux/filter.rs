//! The seccomp filter that suspends the socket calls of a test's threads and child processes, and
//! the thread that answers them.
//!
//! A signal cancels a suspended call until that thread has received it, and before Linux 5.19 until
//! it has answered. The call then fails with `EINTR` unless the handler has `SA_RESTART`. So the
//! wrappers, which move their sockets themselves, make their calls [`exempt`] from the filter.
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

use super::memory::Memories;
use super::redirect::{self, Route};
use super::suspended::Moves;
use super::{destination, refusal};

const RULES: [Rule; 6] = [
    Rule::always(libc::SYS_connect),
    Rule::always(libc::SYS_bind),
    Rule::always(libc::SYS_sendmsg),
    Rule::always(libc::SYS_sendmmsg),
    // Only if the address length is not 0. This skips `send`, which is `sendto` without an address.
    Rule::any_bit(libc::SYS_sendto, 5, u32::MAX),
    Rule::always(libc::SYS_prctl).when(0, libc::PR_SET_DUMPABLE as u32),
];

/// Intercepts every socket system call that takes an address. This applies to the calling thread,
/// and to the threads and child processes that it starts later.
pub fn redirect_thread() -> io::Result<()> {
    if is_installed() {
        return Ok(());
    }
    let (sender, installed) = mpsc::channel();
    // Start the thread that answers the intercepted system calls before installing the filter, so
    // that this new thread does not inherit the filter. The thread exits after the last filtered
    // thread has exited.
    threads::spawn("peer-sockets", move || {
        installed.into_iter().for_each(|listener| serve(&listener))
    })?;
    let filter = Filter::new(&RULES).except_tagged(tag());
    sender
        .send(
            filter
                .install()
                .map_err(|error| refusal::of_filter(&error))?,
        )
        .map_err(io::Error::other)
}

/// Returns a number that identifies the filters of this process. As a descriptor, it is negative
/// and so invalid.
fn tag() -> u32 {
    (1 << 31) | redirect::owner().unwrap_or_default()
}

/// Whether the calling thread has the filter. Only then does a `connect` on the descriptor [`tag`]
/// succeed.
pub(super) fn is_installed() -> bool {
    // SAFETY: the descriptor is invalid, so the kernel reads nothing.
    while unsafe { libc::syscall(libc::SYS_connect, tag() as usize, 0_usize, 0_usize) } != 0 {
        if io::Error::last_os_error().kind() != io::ErrorKind::Interrupted {
            return false;
        }
    }
    true
}

/// Returns the argument to pass in place of `fd`, so that the filter does not suspend a system
/// call. The kernel ignores the upper half. Returns `None` if the calling thread has no seccomp
/// filter at all.
pub(super) fn exempt(fd: RawFd) -> Option<usize> {
    // SAFETY: this operation has no arguments, and changes nothing.
    let is_filtered = unsafe { libc::prctl(libc::PR_GET_SECCOMP) } > 0;
    usize::try_from((u64::from(tag()) << 32) | u64::from(fd as u32))
        .ok()
        .filter(|_| is_filtered)
}

fn serve(listener: &Listener) {
    block_signals();
    let (mut memories, mut moves) = (Memories::default(), Moves::default());
    while let Ok(Some(call)) = listener.next() {
        let answer = match call.call {
            Some(libc::SYS_connect) if call.args[0] as u32 == tag() => Answer::Value(0),
            Some(libc::SYS_prctl) => {
                memories.keep(call.tid);
                Answer::Continue
            }
            _ => route_of(&call, &memories)
                .and_then(|route| route.map_or(Ok(()), |route| moves.take(&route, listener, &call)))
                .map_or_else(
                    |error| Answer::Error(redirect::errno(&error)),
                    |()| Answer::Continue,
                ),
        };
        listener.answer(&call, answer);
    }
}

/// Returns the test network that a call addresses, if any. Fails if that is unknown, because the
/// call might then send packets for a node through the machine's own network.
fn route_of(call: &Notification, memories: &Memories) -> io::Result<Option<Route>> {
    let Some(number) = call.call else {
        return Ok(None);
    };
    let is_denied = Cell::new(false);
    let read = |at, bytes: &mut [u8]| {
        memories.read(call.tid, at, bytes).unwrap_or_else(|| {
            is_denied.set(true);
            false
        })
    };
    let route = destination::find(number, call.args, read, Route::to);
    if is_denied.get() && redirect::has_network() && destination::may_send_to_ip(number, call.args)
    {
        Err(Errno::PERM.into())
    } else {
        Ok(route)
    }
}

/// Blocks all signals on this thread, as `epoll::transfer_in` requires.
fn block_signals() {
    // SAFETY: the signal set is a valid local.
    unsafe {
        let mut all = std::mem::zeroed();
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, std::ptr::null_mut());
    }
}
