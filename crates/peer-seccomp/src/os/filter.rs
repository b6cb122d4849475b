//! Compiles rules into a classic BPF program, and installs that program as a seccomp filter.
//!
//! A program can only jump forward, by skipping a number of instructions. This is the program for
//! the one rule `Rule::any_bit(SYS_msync, 2, MS_SYNC)`:
//!
//! ```text
//! load the architecture
//! if it is the native one, skip 1
//! suspend
//! load the system call number            each rule begins here
//! unless it is SYS_msync, skip 4
//! load the low half of argument 2        each condition has these three instructions
//! keep only the bits of MS_SYNC
//! if the result is 0, skip 1
//! suspend
//! allow                                  no rule has matched
//! ```

use std::ffi::c_ulong;
use std::io;
use std::mem::offset_of;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};

use libc::{seccomp_data, sock_filter};
use rustix::io::Errno;

use super::kernel::{NATIVE_ARCHITECTURE, last_errno};
use super::listener::Listener;
use super::rule::{Rule, high_word};

const INSTRUCTIONS_PER_CONDITION: u8 = 3;

const ALLOW: sock_filter = statement(libc::BPF_RET, libc::SECCOMP_RET_ALLOW);
const SUSPEND: sock_filter = statement(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF);

/// A compiled filter.
pub struct Filter {
    program: Vec<sock_filter>,
}

impl Filter {
    /// Compiles a filter that suspends the system calls that match a rule. It also suspends all
    /// system calls of executables that were built for another CPU architecture.
    pub fn new(rules: &[Rule]) -> Self {
        let mut program = vec![
            load(offset_of!(seccomp_data, arch)),
            skip_if_equal(NATIVE_ARCHITECTURE.unwrap_or_default(), 1),
            SUSPEND,
        ];
        for rule in rules {
            compile_rule(rule, &mut program);
        }
        program.push(ALLOW);
        Self { program }
    }

    /// Lets a system call run, despite the rules, if the high 32 bits of its first argument are
    /// `tag`.
    pub fn except_tagged(self, tag: u32) -> Self {
        let mut program = self.program;

        // Check the tag only after a rule has matched. The kernel skips the filter for the system
        // calls that it allows without reading an argument. So each instruction that suspends
        // becomes a jump to the check, which follows the present end of the program.
        let length = program.len();
        for (index, instruction) in program.iter_mut().enumerate() {
            if instruction.code == SUSPEND.code && instruction.k == SUSPEND.k {
                let instructions_after = length - index - 1;
                *instruction = skip(instructions_after as u32);
            }
        }

        program.extend([
            load_argument_word(high_word(0)),
            skip_unless_equal(tag, 1),
            ALLOW,
            SUSPEND,
        ]);
        Self { program }
    }

    /// Permanently installs the filter on this thread and on the threads and children that it
    /// starts later. Does not allocate.
    ///
    /// Fails with `EBUSY` if the thread already has a filter with a listener.
    pub fn install(&self) -> io::Result<Listener> {
        if NATIVE_ARCHITECTURE.is_none() {
            return Err(Errno::NOSYS.into());
        }

        // With this flag, no signal except SIGKILL can interrupt a system call once the listener
        // has received it.
        let mut flags = libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
        let mut installed = self.install_with(flags);
        if matches!(installed, Err(Errno::INVAL)) {
            // Retry without the flag, which needs Linux 5.19.
            flags = 0;
            installed = self.install_with(flags);
        }
        if matches!(installed, Err(Errno::ACCESS)) {
            // Without `CAP_SYS_ADMIN`, a thread must first give up gaining rights by `execve`.
            rustix::thread::set_no_new_privs(true)?;
            installed = self.install_with(flags);
        }
        Ok(installed?)
    }

    /// Whether a signal can interrupt a system call that the listener has received, as it can
    /// before Linux 5.19.
    pub fn is_interruptible() -> bool {
        let flags =
            libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
        // SAFETY: the program is a null pointer, so the call fails and installs nothing.
        unsafe {
            libc::syscall(
                libc::SYS_seccomp,
                libc::SECCOMP_SET_MODE_FILTER,
                flags,
                0_usize,
            )
        };
        // The kernel checks the flags before the program, and refuses an unknown one with `EINVAL`.
        last_errno() == Errno::INVAL
    }

    fn install_with(&self, flags: c_ulong) -> Result<Listener, Errno> {
        let program = libc::sock_fprog {
            len: self.program.len() as u16,
            filter: self.program.as_ptr().cast_mut(),
        };
        let flags = flags | libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;

        // SAFETY: the kernel only reads the program.
        let fd = unsafe {
            libc::syscall(
                libc::SYS_seccomp,
                libc::SECCOMP_SET_MODE_FILTER,
                flags,
                &raw const program,
            )
        };
        if fd < 0 {
            return Err(last_errno());
        }

        // SAFETY: the kernel has returned a new descriptor, which nothing else owns.
        let fd = unsafe { OwnedFd::from_raw_fd(fd as RawFd) };
        Ok(Listener::from(fd))
    }
}

/// Appends instructions that suspend the system call if it matches the rule, and that otherwise
/// continue after their own end.
fn compile_rule(rule: &Rule, program: &mut Vec<sock_filter>) {
    // A failed test skips the remaining conditions, and the final `SUSPEND`.
    let condition_count = rule.conditions().count() as u8;
    let mut until_next_rule = condition_count * INSTRUCTIONS_PER_CONDITION + 1;

    program.push(load(offset_of!(seccomp_data, nr)));
    program.push(skip_unless_equal(rule.call as u32, until_next_rule));

    for condition in rule.conditions() {
        until_next_rule -= INSTRUCTIONS_PER_CONDITION;
        program.push(load_argument_word(condition.word));
        program.push(keep_bits(condition.mask));
        if condition.is_equal {
            program.push(skip_unless_equal(condition.value, until_next_rule));
        } else {
            program.push(skip_if_equal(condition.value, until_next_rule));
        }
    }

    program.push(SUSPEND);
}

/// Returns an instruction without a conditional jump.
const fn statement(code: u32, operand: u32) -> sock_filter {
    sock_filter {
        code: code as u16,
        jt: 0,
        jf: 0,
        k: operand,
    }
}

/// Loads the 32 bits at this offset of `seccomp_data`.
fn load(offset: usize) -> sock_filter {
    statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32)
}

fn load_argument_word(word: usize) -> sock_filter {
    load(offset_of!(seccomp_data, args) + word * size_of::<u32>())
}

fn keep_bits(mask: u32) -> sock_filter {
    statement(libc::BPF_ALU | libc::BPF_AND, mask)
}

/// Skips `count` instructions.
fn skip(count: u32) -> sock_filter {
    statement(libc::BPF_JMP | libc::BPF_JA, count)
}

/// Skips `count` instructions if the loaded bits equal `value`.
fn skip_if_equal(value: u32, count: u8) -> sock_filter {
    sock_filter {
        jt: count,
        ..statement(libc::BPF_JMP | libc::BPF_JEQ, value)
    }
}

/// Skips `count` instructions if the loaded bits differ from `value`.
fn skip_unless_equal(value: u32, count: u8) -> sock_filter {
    sock_filter {
        jf: count,
        ..statement(libc::BPF_JMP | libc::BPF_JEQ, value)
    }
}
