//! Defers a fatal signal until reports are written. Unlike tokio's handlers, this one yields to those of the user.

use std::ffi::c_int;
use std::os::fd::IntoRawFd;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicI32, AtomicU32, Ordering};

static SOCKET: AtomicI32 = AtomicI32::new(-1);
static PROCESS: AtomicU32 = AtomicU32::new(0);

/// Catches those of `signals` that have their default action, and writes the number of each to `writer` as a byte.
pub(crate) fn defer_signals(signals: &[rustix::process::Signal], writer: UnixStream) {
    SOCKET.store(writer.into_raw_fd(), Ordering::SeqCst);
    PROCESS.store(std::process::id(), Ordering::SeqCst);
    for signal in signals.iter().map(|signal| signal.as_raw()).filter(|signal| handler(*signal) == libc::SIG_DFL) {
        // SAFETY: the handler makes only async-signal-safe calls.
        unsafe { libc::signal(signal, caught as *const () as usize) };
    }
}

fn handler(signal: c_int) -> libc::sighandler_t {
    // SAFETY: zeroes are a valid `sigaction`, which the call fills in; without a new one it changes nothing.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action);
        action.sa_sigaction
    }
}

#[inline(never)]
extern "C" fn caught(signal: c_int) {
    // A handler that the user installed later may call its predecessor.
    if handler(signal) != caught as *const () as usize {
        return;
    }
    if PROCESS.load(Ordering::SeqCst) != std::process::id() {
        return die_of(signal); // A forked child has no reports to write.
    }
    let (byte, flags) = ([signal as u8], libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL);
    // SAFETY: the buffer has one byte, and the socket is never closed.
    if unsafe { libc::send(SOCKET.load(Ordering::SeqCst), byte.as_ptr().cast(), 1, flags) } != 1 {
        die_of(signal);
    }
}

/// Raises `signal` with its default action. Returns if this thread blocks it, and in the first process of a container.
pub(crate) fn die_of(signal: c_int) {
    // SAFETY: both calls take any signal, and are async-signal-safe.
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
    }
}
