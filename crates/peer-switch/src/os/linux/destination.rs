//! Finds the IPv4 address among the arguments of a system call, whose pointers may be invalid.
//!
//! ```text
//! connect(fd, address, length)                        and likewise bind
//! sendto(fd, data, size, flags, address, length)
//! sendmsg(fd, header, flags)                          the header has the address and its length
//! sendmmsg(fd, headers, count, flags)                 each header has an address
//! ```
//!
//! The kernel validates each pointer before a wrapper reads it, so an invalid pointer still results
//! in `EFAULT`.
//!
//! Nothing here allocates or takes a lock, because the system call may come from a signal handler.

use std::ffi::c_long;
use std::io;
use std::mem::offset_of;
use std::net::{Ipv4Addr, Ipv6Addr};

/// The maximum size of a socket address that the kernel accepts, in bytes.
const MAX_ADDRESS_BYTES: usize = size_of::<libc::sockaddr_storage>();

/// The size in bytes of the kernel's signal set, which is how much `rt_sigprocmask` reads.
const SIGNAL_SET_BYTES: u64 = 8;

/// Where a socket address is in the memory of the calling thread.
#[derive(Clone, Copy)]
struct AddressLocation {
    pointer: u64,
    length: u32,
}

impl AddressLocation {
    /// Returns `None` for the system calls that pass their addresses in message headers.
    fn in_arguments(call: c_long, args: [u64; 6]) -> Option<Self> {
        let pointer_index = match call {
            libc::SYS_connect | libc::SYS_bind => 1,
            libc::SYS_sendto => 4,
            _ => return None,
        };
        Some(Self {
            pointer: args[pointer_index],
            length: args[pointer_index + 1] as u32,
        })
    }

    /// Reads the `msghdr` at `header_pointer`. Returns `None` if the kernel will reject it.
    fn in_header(header_pointer: u64, read: impl Fn(u64, &mut [u8]) -> bool) -> Option<Self> {
        let mut header = [0; size_of::<libc::msghdr>()];
        let is_valid = read(header_pointer, &mut header);
        if !is_valid {
            return None;
        }

        let pointer_bytes = header[offset_of!(libc::msghdr, msg_name)..].first_chunk()?;
        let length_bytes = header[offset_of!(libc::msghdr, msg_namelen)..].first_chunk()?;
        let length = u32::try_from(i32::from_ne_bytes(*length_bytes)).ok()?;
        Some(Self {
            pointer: u64::from_ne_bytes(*pointer_bytes),
            // The kernel truncates an oversized address in a `msghdr`, although it rejects one
            // elsewhere. Do the same.
            length: length.min(MAX_ADDRESS_BYTES as u32),
        })
    }

    /// Returns `None` if there is no IPv4 address here, or if the kernel will reject it.
    fn read_ip(self, read: impl Fn(u64, &mut [u8]) -> bool) -> Option<Ipv4Addr> {
        if self.pointer == 0 || self.length == 0 {
            return None;
        }

        let mut buffer = [0; MAX_ADDRESS_BYTES];
        let address = buffer.get_mut(..self.length as usize)?;
        let is_valid = read(self.pointer, address);
        if !is_valid {
            return None;
        }
        parse_ip(address)
    }
}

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
    if let Some(location) = AddressLocation::in_arguments(call, args) {
        return location.read_ip(&read).and_then(select);
    }

    // The call is `sendmmsg`, or `sendmsg`, which has one header and no count.
    let [_, first_header, count, ..] = args;
    let header_count = if call == libc::SYS_sendmmsg {
        // The kernel sends no more messages than this in one call.
        (count as u32).min(libc::UIO_MAXIOV as u32)
    } else {
        1
    };
    let header_pointers = (first_header..u64::MAX)
        .step_by(size_of::<libc::mmsghdr>())
        .take(header_count as usize);

    for header_pointer in header_pointers {
        // The kernel stops at the first invalid header, too.
        let location = AddressLocation::in_header(header_pointer, &read)?;
        if let Some(selected) = location.read_ip(&read).and_then(&select) {
            return Some(selected);
        }
    }
    None
}

/// Whether a system call may send packets to an IP address, judged without reading memory. The
/// length of an address is then the only sign of its family.
pub(super) fn may_send_to_ip(call: c_long, args: [u64; 6]) -> bool {
    if call == libc::SYS_bind {
        return false;
    }
    let Some(location) = AddressLocation::in_arguments(call, args) else {
        // `sendmsg` and `sendmmsg` have even the length in memory, so nothing can be ruled out.
        return true;
    };

    // A `sockaddr_storage` can hold an address of any family.
    let lengths_of_ip_addresses = [
        size_of::<libc::sockaddr_in>(),
        size_of::<libc::sockaddr_in6>(),
        MAX_ADDRESS_BYTES,
    ];
    lengths_of_ip_addresses.contains(&(location.length as usize))
}

/// Returns the IPv4 address in a `sockaddr`. An IPv6 address counts if it is IPv4-mapped.
fn parse_ip(address: &[u8]) -> Option<Ipv4Addr> {
    let family = u16::from_ne_bytes(*address.first_chunk()?);
    match family.into() {
        libc::AF_INET if address.len() >= size_of::<libc::sockaddr_in>() => {
            let ip_bytes = &address[offset_of!(libc::sockaddr_in, sin_addr)..];
            Some(Ipv4Addr::from(*ip_bytes.first_chunk::<4>()?))
        }
        libc::AF_INET6 => {
            let ip_bytes = address.get(offset_of!(libc::sockaddr_in6, sin6_addr)..)?;
            Ipv6Addr::from(*ip_bytes.first_chunk::<16>()?).to_ipv4_mapped()
        }
        _ => None,
    }
}

/// Reads up to one page of this process's memory, even in a sandbox that forbids
/// `process_vm_readv`. Returns whether the memory was readable. Changes `errno`.
///
/// # Safety
/// No other thread may unmap or write the memory meanwhile.
pub(super) unsafe fn read_own_memory(pointer: u64, bytes: &mut [u8]) -> bool {
    let last_byte = pointer.checked_add(bytes.len().saturating_sub(1) as u64);
    if !is_readable(pointer) || !last_byte.is_some_and(is_readable) {
        return false;
    }

    let source = pointer as *const u8;
    // SAFETY: the range spans at most the pages of its first and its last byte, and the kernel has
    // just read from both pages.
    unsafe { bytes.as_mut_ptr().copy_from(source, bytes.len()) };
    true
}

/// Asks the kernel whether the page of `pointer` is readable. Changes `errno`.
///
/// `rt_sigprocmask` first reads a signal set, and then checks its operation. With an invalid
/// operation, it therefore fails with `EFAULT` if the set is not readable, and else with `EINVAL`.
fn is_readable(pointer: u64) -> bool {
    // An aligned signal set does not reach into the next page.
    let signal_set = pointer - pointer % SIGNAL_SET_BYTES;
    let invalid_operation = -1_i64;
    let no_old_set = 0_usize;

    // SAFETY: the kernel rejects the operation, so the call changes nothing.
    let status = unsafe {
        libc::syscall(
            libc::SYS_rt_sigprocmask,
            invalid_operation,
            signal_set,
            no_old_set,
            SIGNAL_SET_BYTES,
        )
    };

    // The kernel does not read a null pointer, but takes it to mean "no set".
    signal_set != 0 && status < 0 && io::Error::last_os_error().raw_os_error() == Some(libc::EINVAL)
}
