//! Copies memory and descriptors from and to another process.
//!
//! The kernel allows these calls only to a process that may trace the other one, and some
//! containers forbid them altogether. Code that must work there, or that reads one process many
//! times, reads the file of [`ProcDir::open_memory`](crate::os::procfs::ProcDir::open_memory).

use std::ffi::c_void;
use std::io;
use std::os::fd::{OwnedFd, RawFd};

use rustix::io::Errno;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use crate::os::processes::checked_pid;

/// Duplicates a descriptor of the process `pid` into this process. Requires Linux 5.6.
pub fn copy_descriptor(pid: u32, descriptor: RawFd) -> io::Result<OwnedFd> {
    // The number may be the argument of a foreign system call, and rustix assumes a valid one.
    if descriptor < 0 {
        return Err(Errno::BADF.into());
    }

    let process = pidfd_open(checked_pid(pid)?, PidfdFlags::empty())?;
    Ok(pidfd_getfd(process, descriptor, PidfdGetfdFlags::empty())?)
}

/// Fills `buffer` from `address` in the process of the thread `tid`, which may be this process.
///
/// Returns how many bytes were read. The read stops at the first page that is not readable, and
/// fails with `EFAULT` if that is the first one. It never raises a signal.
pub fn read_memory(tid: u32, address: u64, buffer: &mut [u8]) -> io::Result<usize> {
    let local = io_vector(buffer.as_mut_ptr().cast(), buffer.len());
    let remote = remote_vector(address, buffer.len());

    // SAFETY: in this process, the kernel writes only into `buffer`.
    let count = unsafe {
        libc::process_vm_readv(
            tid.cast_signed(),
            &raw const local,
            1,
            &raw const remote,
            1,
            0,
        )
    };
    count_or_error(count)
}

/// Writes `bytes` to `address` in the process of the thread `tid`, and returns how many were
/// written. Like [`read_memory`], it stops at the first page that it cannot access.
///
/// # Safety
/// If `tid` is a thread of this process, the destination must not belong to a Rust value.
pub unsafe fn write_memory(tid: u32, address: u64, bytes: &[u8]) -> io::Result<usize> {
    let local = io_vector(bytes.as_ptr().cast_mut().cast(), bytes.len());
    let remote = remote_vector(address, bytes.len());

    // SAFETY: the kernel only reads `bytes`, and the caller vouches for the destination.
    let count = unsafe {
        libc::process_vm_writev(
            tid.cast_signed(),
            &raw const local,
            1,
            &raw const remote,
            1,
            0,
        )
    };
    count_or_error(count)
}

fn io_vector(start: *mut c_void, length: usize) -> libc::iovec {
    libc::iovec {
        iov_base: start,
        iov_len: length,
    }
}

fn remote_vector(address: u64, length: usize) -> libc::iovec {
    io_vector(std::ptr::without_provenance_mut(address as usize), length)
}

fn count_or_error(result: isize) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::last_os_error())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_returns_the_bytes_or_the_error_of_the_kernel() {
        let source = *b"seven";
        let address = source.as_ptr().expose_provenance() as u64;
        let mut copy = [0; 5];
        assert_eq!(
            read_memory(std::process::id(), address, &mut copy).unwrap(),
            5
        );
        assert_eq!(copy, source);

        let error = read_memory(std::process::id(), 0, &mut copy).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::EFAULT));
    }

    #[test]
    fn a_negative_descriptor_is_an_error() {
        let error = copy_descriptor(std::process::id(), -1).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::EBADF));
    }
}
