//! The details of the kernel's interface that both filters and listeners need.

use std::io;

use rustix::io::Errno;

const AUDIT_ARCH_X86_64: u32 = 0xc000_003e;
const AUDIT_ARCH_AARCH64: u32 = 0xc000_00b7;

/// The kernel's name for the architecture of this build, or `None` if this crate does not support
/// it. Both supported architectures are little-endian.
pub(super) const NATIVE_ARCHITECTURE: Option<u32> = if cfg!(target_arch = "x86_64") {
    Some(AUDIT_ARCH_X86_64)
} else if cfg!(all(target_arch = "aarch64", target_endian = "little")) {
    Some(AUDIT_ARCH_AARCH64)
} else {
    None
};

/// Returns the `errno` of this thread. Does not allocate.
pub(super) fn last_errno() -> Errno {
    Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)
}
