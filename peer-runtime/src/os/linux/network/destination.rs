//! Finds the IPv4 address among the arguments of a system call, whose pointers may be invalid.
//!
//! Nothing here allocates or takes a lock, because the system call may come from a signal handler.

use std::ffi::{c_long, c_void};
use std::mem::offset_of;
use std::net::{Ipv4Addr, Ipv6Addr};

/// The maximum size of a socket address that the kernel accepts, in bytes.
const LONGEST_ADDRESS: usize = size_of::<libc::sockaddr_storage>();

/// Returns the IPv4 address that a system call refers to, if any. Returns `None` for an address that the kernel will
/// reject, so that the calling thread gets the kernel's error.
///
/// `read` fills a buffer from the calling thread's memory, and returns whether it succeeded.
pub(super) fn of(call: c_long, args: [u64; 6], read: impl Fn(u64, &mut [u8]) -> bool) -> Option<Ipv4Addr> {
    let (at, length) = match call {
        libc::SYS_connect | libc::SYS_bind => (args[1], args[2] as u32),
        libc::SYS_sendto => (args[4], args[5] as u32),
        libc::SYS_sendmmsg if args[2] as u32 == 0 => return None,
        _ => {
            let mut header = [0; size_of::<libc::msghdr>()];
            read(args[1], &mut header).then_some(())?;
            let length = i32::from_ne_bytes(*header[offset_of!(libc::msghdr, msg_namelen)..].first_chunk()?);
            // The kernel truncates an oversized address in a `msghdr`, although it rejects one elsewhere. Do the same.
            (u64::from_ne_bytes(*header.first_chunk()?), u32::try_from(length).ok()?.min(LONGEST_ADDRESS as u32))
        }
    };
    let mut buffer = [0; LONGEST_ADDRESS];
    let address = buffer.get_mut(..length as usize).filter(|address| at != 0 && !address.is_empty())?;
    read(at, address).then(|| ip_of(address))?
}

/// Reads a `sockaddr`.
fn ip_of(address: &[u8]) -> Option<Ipv4Addr> {
    let (v4, v6) = (offset_of!(libc::sockaddr_in, sin_addr), offset_of!(libc::sockaddr_in6, sin6_addr));
    match u16::from_ne_bytes(*address.first_chunk()?).into() {
        libc::AF_INET if address.len() >= size_of::<libc::sockaddr_in>() => {
            Some(Ipv4Addr::from(*address[v4..].first_chunk::<4>()?))
        }
        libc::AF_INET6 => Ipv6Addr::from(*address.get(v6..)?.first_chunk::<16>()?).to_ipv4_mapped(),
        _ => None,
    }
}

/// Reads the memory of a thread of any process.
pub(super) fn read_thread(tid: u32, at: u64, bytes: &mut [u8]) -> bool {
    let here = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
    let there = libc::iovec { iov_base: at as *mut c_void, iov_len: bytes.len() };
    // SAFETY: the kernel writes at most `bytes.len()` bytes into `bytes`, and validates the remote address.
    let read = unsafe { libc::process_vm_readv(tid as libc::pid_t, &raw const here, 1, &raw const there, 1, 0) };
    usize::try_from(read) == Ok(bytes.len())
}

/// Reads up to one page of this process's memory, even in a sandbox that forbids `process_vm_readv`. Changes `errno`.
///
/// # Safety
/// No other thread may unmap or write the memory meanwhile.
pub(super) unsafe fn read_own(at: u64, bytes: &mut [u8]) -> bool {
    /// The size in bytes of the kernel's signal set, which is how much `rt_sigprocmask` reads.
    const WORD: u64 = 8;
    let is_readable = |at: u64| {
        // SAFETY: the kernel reads the signal set at this address, and then rejects the invalid operation `-1`. So the
        // call only tests readability and changes nothing.
        let result = unsafe { libc::syscall(libc::SYS_rt_sigprocmask, -1_i64, at - at % WORD, 0_usize, WORD) };
        at >= WORD && result < 0 && std::io::Error::last_os_error().raw_os_error() == Some(libc::EINVAL)
    };
    let last = at.checked_add(bytes.len().saturating_sub(1) as u64);
    if !is_readable(at) || !last.is_some_and(is_readable) {
        return false;
    }
    // SAFETY: the range spans at most the pages of its first and its last byte, and the kernel has just read from both
    // pages.
    unsafe { bytes.as_mut_ptr().copy_from(at as *const u8, bytes.len()) };
    true
}
