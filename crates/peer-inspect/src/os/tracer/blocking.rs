//! The system calls that the kernel does not restart after a stop, and their time-outs. signal(7)
//! lists them.

use std::io;
use std::mem::offset_of;
use std::time::Duration;

use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::Errno;
use rustix::net::sockopt::{self, Timeout};
use rustix::net::{AddressFamily, SocketType};

use crate::os::copy_descriptor;
use crate::os::registers::SyscallRegisters;
use crate::os::thread::{copy_memory, word_at};

// The results of failed system calls, as the registers show them.
pub(super) const INTERRUPTED: i64 = -(libc::EINTR as i64);
const WOULD_BLOCK: i64 = -(libc::EAGAIN as i64);
pub(super) const IN_PROGRESS: i64 = -(libc::EINPROGRESS as i64);
/// The result of a wait for events that has timed out.
const NO_EVENTS: i64 = 0;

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
const MAX_IOVECS: u64 = 1024;

/// How an interrupted system call would have continued without the interruption.
pub(super) enum Continuation {
    /// The call has completed normally.
    Complete,
    /// The call waits without a time-out.
    Unlimited,
    /// The call waits for at most `timeout`, and then returns `result`.
    Limited { timeout: Duration, result: i64 },
    /// The system call uses a socket, and the kernel does not let the tracer read that socket's
    /// time-out.
    Unreadable,
    /// The tracer cannot continue the call.
    Unsupported,
}

/// Whether a signal or a stop may have ended this call early: the call failed with `EINTR`, or
/// transferred only part of its data.
pub(super) fn is_cut_short(tid: u32, call: &SyscallRegisters) -> bool {
    let is_in_syscall = call.number() >= 0;
    if !is_in_syscall {
        return false;
    }

    match call.result() {
        INTERRUPTED => true,
        transferred @ 1.. => {
            requested_size(tid, call).is_some_and(|size| transferred.cast_unsigned() < size)
        }
        _ => false,
    }
}

/// Whether this is an epoll wait, as used by event loops. Event loops expect `EINTR` and recompute
/// their time-out.
pub(super) fn is_event_loop_wait(call: &SyscallRegisters) -> bool {
    matches!(
        call.number(),
        EPOLL_WAIT | libc::SYS_epoll_pwait | libc::SYS_epoll_pwait2
    )
}

/// Whether the call has transferred only part of its data, and the tracer can continue the
/// transfer.
pub(super) fn can_continue_transfer(pid: u32, tid: u32, call: &SyscallRegisters) -> bool {
    is_cut_short(tid, call)
        && matches!(
            continuation(pid, tid, call),
            Continuation::Unlimited | Continuation::Limited { .. }
        )
}

/// Determines how a call would have continued, given that [`is_cut_short`] is true for it.
pub(super) fn continuation(pid: u32, tid: u32, call: &SyscallRegisters) -> Continuation {
    if !SyscallRegisters::CAN_REPEAT {
        return match call.result() {
            INTERRUPTED => Continuation::Unsupported,
            _ => Continuation::Complete,
        };
    }

    let [_, _, third, fourth, fifth, _] = call.arguments();
    match call.number() {
        EPOLL_WAIT | libc::SYS_epoll_pwait => epoll_continuation(fourth as i32),
        libc::SYS_epoll_pwait2 => timespec_continuation(tid, fourth, NO_EVENTS),
        libc::SYS_io_getevents => timespec_continuation(tid, fifth, NO_EVENTS),
        libc::SYS_rt_sigtimedwait => timespec_continuation(tid, third, WOULD_BLOCK),
        libc::SYS_semtimedop => timespec_continuation(tid, fourth, WOULD_BLOCK),
        libc::SYS_semop => Continuation::Unlimited,
        libc::SYS_io_uring_enter if fourth & IORING_ENTER_EXT_ARG == 0 => Continuation::Unlimited,
        libc::SYS_read
        | libc::SYS_readv
        | libc::SYS_recvfrom
        | libc::SYS_recvmsg
        | libc::SYS_recvmmsg
        | libc::SYS_accept
        | libc::SYS_accept4 => {
            descriptor_continuation(pid, call, Timeout::Recv).unwrap_or(Continuation::Unreadable)
        }
        libc::SYS_write
        | libc::SYS_writev
        | libc::SYS_sendto
        | libc::SYS_sendmsg
        | libc::SYS_sendmmsg
        | libc::SYS_connect
        | SENDFILE => {
            descriptor_continuation(pid, call, Timeout::Send).unwrap_or(Continuation::Unreadable)
        }
        _ => Continuation::Unsupported,
    }
}

/// Returns the continuation of an epoll wait. A negative time-out means that there is none.
fn epoll_continuation(timeout_millis: i32) -> Continuation {
    match u64::try_from(timeout_millis) {
        Ok(millis) => Continuation::Limited {
            timeout: Duration::from_millis(millis),
            result: NO_EVENTS,
        },
        Err(_) => Continuation::Unlimited,
    }
}

/// Returns the continuation of a call whose time-out is the `timespec` at `address`, and that
/// returns `result` when it times out. A null pointer means that there is no time-out.
fn timespec_continuation(tid: u32, address: u64, result: i64) -> Continuation {
    if address == 0 {
        return Continuation::Unlimited;
    }

    match read_timespec(tid, address) {
        Some(timeout) => Continuation::Limited { timeout, result },
        None => Continuation::Unsupported,
    }
}

/// Returns the continuation of a call on the descriptor in its first argument. Its time-out is the
/// socket option for `direction`.
fn descriptor_continuation(
    pid: u32,
    call: &SyscallRegisters,
    direction: Timeout,
) -> io::Result<Continuation> {
    let file = copy_descriptor(pid, call.arguments()[0] as i32)?;

    let is_partial = call.result() > 0;
    if is_partial {
        // A short transfer is normal for a datagram, and for a descriptor that does not block.
        let is_datagram = sockopt::socket_type(&file).is_ok_and(|kind| kind != SocketType::STREAM);
        if is_datagram || fcntl_getfl(&file)?.contains(OFlags::NONBLOCK) {
            return Ok(Continuation::Complete);
        }
        if !has_buffer_in_registers(call) {
            return Ok(Continuation::Unsupported);
        }
    }

    let timeout = match sockopt::socket_timeout(&file, direction) {
        Ok(timeout) => timeout,
        Err(Errno::NOTSOCK) => None,
        Err(error) => return Err(error.into()),
    };
    let is_tcp_connect = call.number() == libc::SYS_connect
        && sockopt::socket_domain(&file).is_ok_and(|domain| domain != AddressFamily::UNIX);
    let result = if is_tcp_connect {
        IN_PROGRESS
    } else {
        WOULD_BLOCK
    };

    Ok(match timeout {
        Some(timeout) => Continuation::Limited { timeout, result },
        None => Continuation::Unlimited,
    })
}

/// Whether the address and length of the system call's buffer are passed in registers. The tracer
/// can continue only such transfers, because it never writes to the traced process's memory.
fn has_buffer_in_registers(call: &SyscallRegisters) -> bool {
    matches!(
        call.number(),
        libc::SYS_write | libc::SYS_sendto | libc::SYS_recvfrom
    )
}

/// Returns the number of bytes that the system call was asked to transfer. Returns `None` unless
/// the system call normally blocks until it has transferred all of them.
fn requested_size(tid: u32, call: &SyscallRegisters) -> Option<u64> {
    match (call.number(), call.arguments()) {
        (libc::SYS_write, [_, _, size, ..]) => Some(size),
        (libc::SYS_sendto, [_, _, size, flags, ..]) if sends_all(flags) => Some(size),
        (libc::SYS_recvfrom, [_, _, size, flags, ..]) if receives_all(flags) => Some(size),
        (libc::SYS_writev, [_, iovecs, count, ..]) => read_iovecs_size(tid, iovecs, count),
        (libc::SYS_sendmsg, [_, header, flags, ..]) if sends_all(flags) => {
            read_message_size(tid, header)
        }
        (libc::SYS_recvmsg, [_, header, flags, ..]) if receives_all(flags) => {
            read_message_size(tid, header)
        }
        (SENDFILE, [_, _, _, size, ..]) => Some(size),
        _ => None,
    }
}

fn sends_all(flags: u64) -> bool {
    !has_any_flag(flags, libc::MSG_DONTWAIT)
}

fn receives_all(flags: u64) -> bool {
    has_any_flag(flags, libc::MSG_WAITALL)
        && !has_any_flag(flags, libc::MSG_PEEK | libc::MSG_DONTWAIT)
}

fn has_any_flag(flags: u64, wanted: i32) -> bool {
    flags & wanted as u64 != 0
}

/// Adds up the lengths of the buffers of the `msghdr` at `address`.
fn read_message_size(tid: u32, address: u64) -> Option<u64> {
    let header = copy_memory(tid, address, offset_of!(libc::msghdr, msg_control));
    let iovecs = word_at(&header, offset_of!(libc::msghdr, msg_iov))?;
    let count = word_at(&header, offset_of!(libc::msghdr, msg_iovlen))?;
    read_iovecs_size(tid, iovecs, count)
}

/// Adds up the lengths in the array of `iovec` at `address`.
fn read_iovecs_size(tid: u32, address: u64, count: u64) -> Option<u64> {
    let iovec_size = size_of::<libc::iovec>();
    let iovecs = copy_memory(tid, address, count.min(MAX_IOVECS) as usize * iovec_size);

    let mut total: u64 = 0;
    for iovec in iovecs.chunks_exact(iovec_size) {
        let length = word_at(iovec, offset_of!(libc::iovec, iov_len))?;
        total = total.checked_add(length)?;
    }
    Some(total)
}

fn read_timespec(tid: u32, address: u64) -> Option<Duration> {
    let bytes = copy_memory(tid, address, size_of::<libc::timespec>());
    let seconds = word_at(&bytes, offset_of!(libc::timespec, tv_sec))?;
    let nanos = word_at(&bytes, offset_of!(libc::timespec, tv_nsec))?;
    Duration::from_secs(seconds).checked_add(Duration::from_nanos(nanos))
}
