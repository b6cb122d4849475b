//! The system calls that the kernel does not restart after a stop, and their time-outs. signal(7)
//! lists them.

use std::io;
use std::time::Duration;

use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::Errno;
use rustix::net::SocketType;
use rustix::net::sockopt::{self, Timeout};

use crate::os::process::copy_descriptor;
use crate::os::registers::Call;
use crate::os::thread::{read_memory, word};

pub(super) const INTERRUPTED: i64 = -(libc::EINTR as i64);
const WOULD_BLOCK: i64 = -(libc::EAGAIN as i64);
pub(super) const IN_PROGRESS: i64 = -(libc::EINPROGRESS as i64);

/// The system call number of `epoll_wait`. aarch64 lacks this call and has only `epoll_pwait`.
#[cfg(target_arch = "x86_64")]
const EPOLL_WAIT: i64 = libc::SYS_epoll_wait;
#[cfg(target_arch = "aarch64")]
const EPOLL_WAIT: i64 = i64::MIN;
/// The system call number of `sendfile`, which the `libc` crate lacks for aarch64.
const SENDFILE: i64 = if cfg!(target_arch = "x86_64") { 40 } else { 71 };
/// The flag that lets `io_uring_enter` take a time-out.
const IORING_ENTER_EXT_ARG: u64 = 1 << 3;
/// The maximum number of buffers in a vectored I/O call.
const PARTS: u64 = 1024;

/// How an interrupted system call would have continued without the interruption.
pub(super) enum Continuation {
    /// The call has completed normally.
    Over,
    Unlimited,
    /// The call waits for at most this duration, and then returns this result.
    Limited(Duration, i64),
    /// The system call uses a socket, and the kernel does not let the tracer read that socket's
    /// time-out.
    Unreadable,
    /// The tracer cannot continue the call.
    Unsupported,
}

/// Whether a signal or a stop may have ended this call early: the call failed with `EINTR`, or
/// transferred only part of its data.
pub(super) fn is_cut_short(tid: u32, call: &Call) -> bool {
    let is_partial = |done: u64| done > 0 && size(tid, call).is_some_and(|size| done < size);
    call.number() >= 0
        && (call.result() == INTERRUPTED || u64::try_from(call.result()).is_ok_and(is_partial))
}

/// Whether this is an epoll wait, as used by event loops. Event loops expect `EINTR` and recompute
/// their time-out.
pub(super) fn is_of_event_loop(call: &Call) -> bool {
    matches!(
        call.number(),
        EPOLL_WAIT | libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2
    )
}

/// Whether the call has transferred only part of its data, and the tracer can continue the
/// transfer.
pub(super) fn has_rest(pid: u32, tid: u32, call: &Call) -> bool {
    is_cut_short(tid, call)
        && matches!(
            wait_of(pid, tid, call),
            Continuation::Unlimited | Continuation::Limited(..)
        )
}

/// Whether the address and length of the system call's buffer are passed in registers. The tracer
/// can continue only such transfers, because it never writes to the traced process's memory.
fn has_plain_buffer(call: &Call) -> bool {
    matches!(
        call.number(),
        libc::SYS_write | libc::SYS_sendto | libc::SYS_recvfrom
    )
}

/// Determines how a call would have continued, given that [`is_cut_short`] is true for it.
pub(super) fn wait_of(pid: u32, tid: u32, call: &Call) -> Continuation {
    let arguments = call.arguments();
    let by_pointer = |at: usize, result: i64| match arguments[at] {
        0 => Continuation::Unlimited,
        address => timespec(tid, address).map_or(Continuation::Unsupported, |limit| {
            Continuation::Limited(limit, result)
        }),
    };
    let of_descriptor =
        |direction| of_descriptor(pid, call, direction).unwrap_or(Continuation::Unreadable);
    match call.number() {
        _ if !Call::CAN_REPEAT => {
            if call.result() == INTERRUPTED {
                Continuation::Unsupported
            } else {
                Continuation::Over
            }
        }
        EPOLL_WAIT | libc::SYS_epoll_pwait => u64::try_from(arguments[3] as i32)
            .map_or(Continuation::Unlimited, |millis| {
                Continuation::Limited(Duration::from_millis(millis), 0)
            }),
        libc::SYS_epoll_pwait2 => by_pointer(3, 0),
        libc::SYS_io_getevents => by_pointer(4, 0),
        libc::SYS_rt_sigtimedwait => by_pointer(2, WOULD_BLOCK),
        libc::SYS_semtimedop => by_pointer(3, WOULD_BLOCK),
        libc::SYS_semop => Continuation::Unlimited,
        libc::SYS_io_uring_enter if arguments[3] & IORING_ENTER_EXT_ARG == 0 => {
            Continuation::Unlimited
        }
        libc::SYS_read
        | libc::SYS_readv
        | libc::SYS_recvfrom
        | libc::SYS_recvmsg
        | libc::SYS_recvmmsg => of_descriptor(Timeout::Recv),
        libc::SYS_accept | libc::SYS_accept4 => of_descriptor(Timeout::Recv),
        libc::SYS_write
        | libc::SYS_writev
        | libc::SYS_sendto
        | libc::SYS_sendmsg
        | libc::SYS_sendmmsg => of_descriptor(Timeout::Send),
        libc::SYS_connect | SENDFILE => of_descriptor(Timeout::Send),
        _ => Continuation::Unsupported,
    }
}

fn of_descriptor(pid: u32, call: &Call, direction: Timeout) -> io::Result<Continuation> {
    let file = copy_descriptor(pid, call.arguments()[0] as i32)?;
    let is_partial = call.result() > 0;
    if is_partial {
        let is_datagram = sockopt::socket_type(&file).is_ok_and(|kind| kind != SocketType::STREAM);
        if is_datagram || fcntl_getfl(&file)?.contains(OFlags::NONBLOCK) {
            return Ok(Continuation::Over);
        }
        if !has_plain_buffer(call) {
            return Ok(Continuation::Unsupported);
        }
    }
    let limit = match sockopt::socket_timeout(&file, direction) {
        Err(Errno::NOTSOCK) => None,
        limit => limit?,
    };
    let is_tcp_connect = call.number() == libc::SYS_connect
        && sockopt::socket_domain(&file)
            .is_ok_and(|domain| domain != rustix::net::AddressFamily::UNIX);
    let result = if is_tcp_connect {
        IN_PROGRESS
    } else {
        WOULD_BLOCK
    };
    Ok(limit.map_or(Continuation::Unlimited, |limit| {
        Continuation::Limited(limit, result)
    }))
}

/// Returns the number of bytes that the system call was asked to transfer. Returns `None` unless
/// the system call normally blocks until it has transferred all of them.
fn size(tid: u32, call: &Call) -> Option<u64> {
    let [_, buffer, third, fourth, ..] = call.arguments();
    let has = |flags: u64, flag: i32| flags & flag as u64 != 0;
    let sends_all = |flags| !has(flags, libc::MSG_DONTWAIT);
    let receives_all =
        |flags| has(flags, libc::MSG_WAITALL) && !has(flags, libc::MSG_PEEK | libc::MSG_DONTWAIT);
    let of_message = || {
        let header = read_memory(tid, buffer, 32);
        size_of_parts(tid, word(&header, 16)?, word(&header, 24)?)
    };
    match call.number() {
        libc::SYS_write => Some(third),
        libc::SYS_sendto if sends_all(fourth) => Some(third),
        libc::SYS_recvfrom if receives_all(fourth) => Some(third),
        libc::SYS_writev => size_of_parts(tid, buffer, third),
        libc::SYS_sendmsg if sends_all(third) => of_message(),
        libc::SYS_recvmsg if receives_all(third) => of_message(),
        SENDFILE => Some(fourth),
        _ => None,
    }
}

/// Adds up the lengths in an array of `iovec`.
fn size_of_parts(tid: u32, address: u64, count: u64) -> Option<u64> {
    let parts = read_memory(
        tid,
        address,
        count.min(PARTS) as usize * size_of::<libc::iovec>(),
    );
    parts
        .chunks_exact(size_of::<libc::iovec>())
        .try_fold(0_u64, |sum, part| sum.checked_add(word(part, 8)?))
}

fn timespec(tid: u32, address: u64) -> Option<Duration> {
    let bytes = read_memory(tid, address, size_of::<libc::timespec>());
    Duration::from_secs(word(&bytes, 0)?).checked_add(Duration::from_nanos(word(&bytes, 8)?))
}
