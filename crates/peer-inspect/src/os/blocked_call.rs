//! The system call in which a thread is blocked.

use peer_base::os::procfs::ProcDir;

/// The system calls that read from or write to the descriptor in their first argument.
const TRANSFERS: [libc::c_long; 8] = [
    libc::SYS_read,
    libc::SYS_readv,
    libc::SYS_recvfrom,
    libc::SYS_recvmsg,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_sendto,
    libc::SYS_sendmsg,
];

/// A system call in which a thread is blocked.
#[derive(Clone, Copy)]
pub(crate) struct BlockedCall {
    /// The descriptor that the call reads from or writes to, if any.
    pub(crate) descriptor: Option<u64>,
    pub(crate) stack_pointer: u64,
}

/// Returns the system call in which a thread is blocked, or `None` if the thread is running or the
/// kernel does not report the call.
pub(crate) fn blocked_call(pid: u32, tid: u32) -> Option<BlockedCall> {
    // The file contains the system call number, six arguments, the stack pointer and the program
    // counter.
    let text = ProcDir::for_pid(pid)
        .thread(tid)
        .read_text("syscall")
        .ok()?;
    let mut fields = text.split_whitespace();
    let number = fields.next()?.parse().ok()?;
    let mut words =
        fields.filter_map(|field| u64::from_str_radix(field.strip_prefix("0x")?, 16).ok());
    let (first, stack_pointer) = (words.next()?, words.nth(5)?);
    // The kernel ignores the upper half of a descriptor argument.
    Some(BlockedCall {
        descriptor: TRANSFERS.contains(&number).then_some((first as u32).into()),
        stack_pointer,
    })
}
