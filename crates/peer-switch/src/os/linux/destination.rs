//! Finds the IPv4 address among the arguments of a system call, whose pointers may be invalid.
//!
//! The kernel validates each pointer before a wrapper reads it, so an invalid pointer still results
//! in `EFAULT`.
//!
//! Nothing here allocates or takes a lock, because the system call may come from a signal handler.

use std::ffi::c_long;
use std::mem::offset_of;
use std::net::{Ipv4Addr, Ipv6Addr};

/// The maximum size of a socket address that the kernel accepts, in bytes.
const LONGEST_ADDRESS: usize = size_of::<libc::sockaddr_storage>();

/// Returns the first result of `select` for the IPv4 addresses that a system call refers to. Skips
/// an address that the kernel will reject, so that the calling thread gets the kernel's error.
///
/// `read` fills a buffer from the calling thread's memory, and returns whether it succeeded.
pub(super) fn find<T>(
    call: c_long,
    args: [u64; 6],
    read: impl Fn(u64, &mut [u8]) -> bool,
    select: impl Fn(Ipv4Addr) -> Option<T>,
) -> Option<T> {
    let examine = |(at, length): (u64, u32)| {
        let mut buffer = [0; LONGEST_ADDRESS];
        let address = buffer
            .get_mut(..length as usize)
            .filter(|address| at != 0 && !address.is_empty())?;
        read(at, address).then(|| select(ip_of(address)?))?
    };
    let messages = match call {
        libc::SYS_connect | libc::SYS_bind => return examine((args[1], args[2] as u32)),
        libc::SYS_sendto => return examine((args[4], args[5] as u32)),
        libc::SYS_sendmmsg => (args[2] as u32).min(libc::UIO_MAXIOV as u32),
        _ => 1,
    };
    let headers = (args[1]..u64::MAX)
        .step_by(size_of::<libc::mmsghdr>())
        .take(messages as usize);
    headers
        .map_while(|at| name_in_header(at, &read))
        .find_map(examine)
}

/// Whether a system call may send packets to an IP address, judged without reading memory. The
/// length of an address is then the only sign of its family.
pub(super) fn may_send_to_ip(call: c_long, args: [u64; 6]) -> bool {
    let length = match call {
        libc::SYS_bind => return false,
        libc::SYS_connect => args[2] as u32,
        libc::SYS_sendto => args[5] as u32,
        _ => return true,
    };
    [
        size_of::<libc::sockaddr_in>(),
        size_of::<libc::sockaddr_in6>(),
        LONGEST_ADDRESS,
    ]
    .contains(&(length as usize))
}

/// Returns the location and the length of the address in a `msghdr`.
fn name_in_header(at: u64, read: impl Fn(u64, &mut [u8]) -> bool) -> Option<(u64, u32)> {
    let mut header = [0; size_of::<libc::msghdr>()];
    read(at, &mut header).then_some(())?;
    let length =
        i32::from_ne_bytes(*header[offset_of!(libc::msghdr, msg_namelen)..].first_chunk()?);
    // The kernel truncates an oversized address in a `msghdr`, although it rejects one elsewhere.
    // Do the same.
    Some((
        u64::from_ne_bytes(*header.first_chunk()?),
        u32::try_from(length).ok()?.min(LONGEST_ADDRESS as u32),
    ))
}

/// Reads a `sockaddr`.
fn ip_of(address: &[u8]) -> Option<Ipv4Addr> {
    let (v4, v6) = (
        offset_of!(libc::sockaddr_in, sin_addr),
        offset_of!(libc::sockaddr_in6, sin6_addr),
    );
    match u16::from_ne_bytes(*address.first_chunk()?).into() {
        libc::AF_INET if address.len() >= size_of::<libc::sockaddr_in>() => {
            Some(Ipv4Addr::from(*address[v4..].first_chunk::<4>()?))
        }
        libc::AF_INET6 => Ipv6Addr::from(*address.get(v6..)?.first_chunk::<16>()?).to_ipv4_mapped(),
        _ => None,
    }
}

/// Reads up to one page of this process's memory, even in a sandbox that forbids
/// `process_vm_readv`. Changes `errno`.
///
/// # Safety
/// No other thread may unmap or write the memory meanwhile.
pub(super) unsafe fn read_own(at: u64, bytes: &mut [u8]) -> bool {
    /// The size in bytes of the kernel's signal set, which is how much `rt_sigprocmask` reads.
    const WORD: u64 = 8;
    let is_readable = |at: u64| {
        // SAFETY: the kernel reads the signal set at this address, and then rejects the invalid
        // operation `-1`. So the call only tests readability and changes nothing.
        let result = unsafe {
            libc::syscall(
                libc::SYS_rt_sigprocmask,
                -1_i64,
                at - at % WORD,
                0_usize,
                WORD,
            )
        };
        at >= WORD
            && result < 0
            && std::io::Error::last_os_error().raw_os_error() == Some(libc::EINVAL)
    };
    let last = at.checked_add(bytes.len().saturating_sub(1) as u64);
    if !is_readable(at) || !last.is_some_and(is_readable) {
        return false;
    }
    // SAFETY: the range spans at most the pages of its first and its last byte, and the kernel has
    // just read from both pages.
    unsafe { bytes.as_mut_ptr().copy_from(at as *const u8, bytes.len()) };
    true
}
