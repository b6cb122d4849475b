//! Seccomp filters that suspend chosen system calls, and the listener that answers them.
#![allow(
    unsafe_code,
    reason = "this is the one place for it; each block says why it is sound"
)]

use std::ffi::c_long;
use std::io;
use std::mem::offset_of;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};

use libc::{BPF_JEQ, seccomp_data, sock_filter};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{Errno, retry_on_intr};
use rustix::ioctl::{Opcode, opcode};
use serde::{Deserialize, Serialize};

/// The kernel's `AUDIT_ARCH_*` value for this build. Both supported architectures are
/// little-endian.
const ARCHITECTURE: Option<u32> = if cfg!(target_arch = "x86_64") {
    Some(0xc000_003e)
} else if cfg!(all(target_arch = "aarch64", target_endian = "little")) {
    Some(0xc000_00b7)
} else {
    None
};

const RECEIVE: Opcode = opcode::read_write::<libc::seccomp_notif>(b'!', 0);
const SEND: Opcode = opcode::read_write::<libc::seccomp_notif_resp>(b'!', 1);
const IS_VALID: Opcode = opcode::write::<u64>(b'!', 2);
const ADD_DESCRIPTOR: Opcode = opcode::write::<libc::seccomp_notif_addfd>(b'!', 3);
const SET_FLAGS: Opcode = opcode::write::<u64>(b'!', 4);

/// A filter rule that selects a system call to suspend. A rule can also test two halves of its
/// arguments. Unless a method says otherwise, it tests the low 32 bits.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Rule {
    call: c_long,
    conditions: [Option<Condition>; 2],
}

/// Compares some bits of a 32-bit word of the arguments with a value.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Condition {
    word: usize,
    mask: u32,
    value: u32,
    is_equal: bool,
}

impl Rule {
    pub const fn always(call: c_long) -> Self {
        Self {
            call,
            conditions: [None; 2],
        }
    }

    pub const fn any_bit(call: c_long, argument: usize, mask: u32) -> Self {
        Self::always(call).unless_zero(2 * argument, mask)
    }

    /// Limits the rule to calls in which an argument has this value.
    pub const fn when(self, argument: usize, value: u32) -> Self {
        self.when_bits(argument, u32::MAX, value)
    }

    /// Limits the rule to calls in which the bits `mask` of an argument have this value.
    pub const fn when_bits(self, argument: usize, mask: u32, value: u32) -> Self {
        self.and(Condition {
            word: 2 * argument,
            mask,
            value,
            is_equal: true,
        })
    }

    /// Returns the rules that together limit this rule to calls in which a 64-bit argument is not
    /// zero.
    pub const fn unless_null(self, argument: usize) -> [Self; 2] {
        [
            self.unless_zero(2 * argument, u32::MAX),
            self.unless_zero(2 * argument + 1, u32::MAX),
        ]
    }

    const fn unless_zero(self, word: usize, mask: u32) -> Self {
        self.and(Condition {
            word,
            mask,
            value: 0,
            is_equal: false,
        })
    }

    const fn and(self, condition: Condition) -> Self {
        assert!(
            self.conditions[0].is_none(),
            "a rule has at most two conditions"
        );
        Self {
            conditions: [self.conditions[1], Some(condition)],
            ..self
        }
    }

    pub fn matches(&self, Notification { call, args, .. }: &Notification) -> bool {
        let holds = |&Condition {
                         word,
                         mask,
                         value,
                         is_equal,
                     }: &Condition| {
            ((args[word / 2] >> (32 * (word % 2))) as u32 & mask == value) == is_equal
        };
        *call == Some(self.call) && self.conditions.iter().flatten().all(holds)
    }
}

/// A compiled filter.
pub struct Filter(Vec<sock_filter>);

impl Filter {
    /// Compiles a filter that suspends the system calls that match a rule. It also suspends all
    /// system calls of executables that were built for another CPU architecture.
    pub fn new(rules: &[Rule]) -> Self {
        let instruction = |code: u32, k, jt, jf| sock_filter {
            code: code as u16,
            jt,
            jf,
            k,
        };
        let load = |offset: usize| {
            instruction(
                libc::BPF_LD | libc::BPF_W | libc::BPF_ABS,
                offset as u32,
                0,
                0,
            )
        };
        let skip = |value, if_equal, otherwise| {
            instruction(libc::BPF_JMP | BPF_JEQ, value, if_equal, otherwise)
        };
        let suspend = instruction(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF, 0, 0);
        let skip_if_native = skip(ARCHITECTURE.unwrap_or_default(), 1, 0);
        let mut program = vec![
            load(offset_of!(seccomp_data, arch)),
            skip_if_native,
            suspend,
        ];
        for Rule { call, conditions } in rules {
            // The number of instructions from here to the next rule.
            let mut rest = 3 * conditions.iter().flatten().count() as u8 + 1;
            program.push(load(offset_of!(seccomp_data, nr)));
            program.push(skip(*call as u32, 0, rest));
            for &Condition {
                word,
                mask,
                value,
                is_equal,
            } in conditions.iter().flatten()
            {
                rest -= 3;
                program.push(load(
                    offset_of!(seccomp_data, args) + word * size_of::<u32>(),
                ));
                program.push(instruction(libc::BPF_ALU | libc::BPF_AND, mask, 0, 0));
                program.push(if is_equal {
                    skip(value, 0, rest)
                } else {
                    skip(value, rest, 0)
                });
            }
            program.push(suspend);
        }
        program.push(instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0, 0));
        Self(program)
    }

    /// Lets a system call run, despite the rules, if the high 32 bits of its first argument are
    /// `tag`.
    pub fn except_tagged(self, tag: u32) -> Self {
        let instruction = |code: u32, k, jf| sock_filter {
            code: code as u16,
            jt: 0,
            jf,
            k,
        };
        let Self(mut program) = self;
        // Check the tag only after a rule has matched. The kernel skips the filter for the system
        // calls that it allows without reading an argument.
        for (distance, it) in (0..).zip(program.iter_mut().rev()) {
            if (u32::from(it.code), it.k) == (libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF) {
                *it = instruction(libc::BPF_JMP | libc::BPF_JA, distance, 0);
            }
        }
        let high_bits = offset_of!(seccomp_data, args) + size_of::<u32>();
        program.extend([
            instruction(
                libc::BPF_LD | libc::BPF_W | libc::BPF_ABS,
                high_bits as u32,
                0,
            ),
            instruction(libc::BPF_JMP | BPF_JEQ, tag, 1),
            instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0),
            instruction(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF, 0),
        ]);
        Self(program)
    }

    /// Permanently installs the filter on this thread and on the threads and children that it
    /// starts later. Does not allocate.
    ///
    /// Fails with `EBUSY` if the thread already has a filter with a listener.
    pub fn install(&self) -> io::Result<Listener> {
        ARCHITECTURE.ok_or(Errno::NOSYS)?;
        // With this flag, no signal except SIGKILL can interrupt a system call once the listener
        // has received it.
        let mut flags = libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
        let mut installed = self.install_with(flags);
        if matches!(installed, Err(Errno::INVAL)) {
            flags = 0; // Retry without the flag, which needs Linux 5.19.
            installed = self.install_with(flags);
        }
        if matches!(installed, Err(Errno::ACCESS)) {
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
        // SAFETY: the program is a null pointer, so the call fails. The kernel checks the flags
        // first.
        unsafe {
            libc::syscall(
                libc::SYS_seccomp,
                libc::SECCOMP_SET_MODE_FILTER,
                flags,
                0_usize,
            )
        };
        last_errno() == Errno::INVAL
    }

    fn install_with(&self, flags: libc::c_ulong) -> Result<Listener, Errno> {
        let program = libc::sock_fprog {
            len: self.0.len() as u16,
            filter: self.0.as_ptr().cast_mut(),
        };
        let flags = flags | libc::SECCOMP_FILTER_FLAG_NEW_LISTENER;
        // SAFETY: the kernel only reads the program, and returns a new descriptor that nothing else
        // owns.
        unsafe {
            match libc::syscall(
                libc::SYS_seccomp,
                libc::SECCOMP_SET_MODE_FILTER,
                flags,
                &raw const program,
            ) {
                ..0 => Err(last_errno()),
                listener => Ok(OwnedFd::from_raw_fd(listener as RawFd).into()),
            }
        }
    }
}

/// A suspended system call.
#[derive(Clone, Copy, Debug)]
pub struct Notification {
    id: u64,
    pub tid: u32,
    /// The system call number. `None` for a program of another architecture, which numbers its
    /// calls differently.
    pub call: Option<c_long>,
    pub args: [u64; 6],
}

#[derive(Clone, Copy, Debug)]
pub enum Answer {
    /// Let the kernel run the system call normally.
    Continue,
    Value(i64),
    Error(Errno),
}

/// Receives the system calls that a filter suspends. Once the listener is closed, these calls fail
/// with `ENOSYS`.
#[derive(Debug)]
pub struct Listener(OwnedFd);

impl Listener {
    /// Blocks until the filter suspends the next system call. Returns `None` when no thread has the
    /// filter any more. Only one thread may use this method.
    pub fn next(&self) -> io::Result<Option<Notification>> {
        loop {
            let mut polled = [PollFd::new(&self.0, PollFlags::IN)];
            retry_on_intr(|| poll(&mut polled, None))?;
            let events = polled[0].revents();
            if events.contains(PollFlags::HUP) {
                return Ok(None);
            }
            if events.contains(PollFlags::IN)
                && let Some(notification) = self.receive()?
            {
                return Ok(Some(notification));
            }
        }
    }

    /// Whether no call is waiting to be received or answered.
    pub fn is_idle(&self) -> bool {
        let mut polled = [PollFd::new(&self.0, PollFlags::IN | PollFlags::OUT)];
        poll(&mut polled, Some(&Default::default())).is_ok()
            && (polled[0].revents() - PollFlags::HUP).is_empty()
    }

    /// Receives a suspended system call. The listener must be readable. Returns `None` if a signal
    /// has interrupted the system call in the meantime.
    pub(crate) fn receive(&self) -> io::Result<Option<Notification>> {
        // SAFETY: `seccomp_notif` consists of integers, so all zeroes is a valid value.
        let mut received: libc::seccomp_notif = unsafe { std::mem::zeroed() };
        // SAFETY: `RECEIVE` takes a `seccomp_notif`.
        match unsafe { self.control(RECEIVE, &mut received) } {
            Ok(()) => {
                let call =
                    (Some(received.data.arch) == ARCHITECTURE).then_some(received.data.nr.into());
                Ok(Some(Notification {
                    id: received.id,
                    tid: received.pid,
                    call,
                    args: received.data.args,
                }))
            }
            Err(Errno::NOENT) => Ok(None),
            Err(errno) => Err(errno.into()),
        }
    }

    /// Makes a suspended thread hand its processor to the receiving thread, which leaves a signal
    /// far less time to interrupt the call. Does nothing before Linux 6.6.
    pub fn receive_promptly(&self) {
        const SYNC_WAKE_UP: usize = 1;
        // SAFETY: `SET_FLAGS` takes an integer.
        unsafe { libc::ioctl(self.0.as_raw_fd(), SET_FLAGS as _, SYNC_WAKE_UP) };
    }

    /// Whether the thread is still suspended in this system call. If so, its thread id has not been
    /// reused.
    pub fn is_waiting(&self, notification: &Notification) -> bool {
        // SAFETY: `IS_VALID` takes a `u64`.
        unsafe { self.control(IS_VALID, &mut { notification.id }) }.is_ok()
    }

    /// Resumes the suspended thread with `answer`. Returns whether the thread was still waiting.
    pub fn answer(&self, notification: &Notification, answer: Answer) -> bool {
        let (val, error, flags) = match answer {
            Answer::Continue => (0, 0, libc::SECCOMP_USER_NOTIF_FLAG_CONTINUE as u32),
            Answer::Value(value) => (value, 0, 0),
            Answer::Error(errno) => (0, -errno.raw_os_error(), 0),
        };
        // SAFETY: `SEND` takes a `seccomp_notif_resp`.
        unsafe {
            self.control(
                SEND,
                &mut libc::seccomp_notif_resp {
                    id: notification.id,
                    val,
                    error,
                    flags,
                },
            )
        }
        .is_ok()
    }

    /// Resumes the suspended thread, and makes its system call return a copy of `fd`. If the copy
    /// fails, for example with `EMFILE`, the system call returns that error. Returns whether the
    /// thread got the descriptor. Needs Linux 5.14.
    pub fn answer_with_descriptor(
        &self,
        notification: &Notification,
        fd: impl AsFd,
        cloexec: bool,
    ) -> bool {
        let mut request = libc::seccomp_notif_addfd {
            id: notification.id,
            flags: libc::SECCOMP_ADDFD_FLAG_SEND as u32,
            srcfd: fd.as_fd().as_raw_fd().unsigned_abs(),
            newfd: 0,
            newfd_flags: if cloexec {
                libc::O_CLOEXEC.unsigned_abs()
            } else {
                0
            },
        };
        // SAFETY: `ADD_DESCRIPTOR` takes a `seccomp_notif_addfd`, and both signal sets are valid
        // locals. Signals are blocked during the `ioctl`: if a signal interrupted it, the kernel
        // would count the system call as answered, and the `ioctl` could not be repeated.
        let added = unsafe {
            let (mut all, mut before) = std::mem::zeroed();
            libc::sigfillset(&raw mut all);
            libc::pthread_sigmask(libc::SIG_SETMASK, &raw const all, &raw mut before);
            let added = self.control(ADD_DESCRIPTOR, &mut request);
            libc::pthread_sigmask(libc::SIG_SETMASK, &raw const before, std::ptr::null_mut());
            added
        };
        if let Err(errno) = added {
            self.answer(notification, Answer::Error(errno));
        }
        added.is_ok()
    }

    /// Replaces the descriptor `number` of a suspended caller with a copy of `fd`. Requires Linux
    /// 5.9.
    pub fn replace_descriptor(
        &self,
        call: &Notification,
        number: RawFd,
        fd: impl AsFd,
        cloexec: bool,
    ) -> io::Result<()> {
        let mut request = libc::seccomp_notif_addfd {
            id: call.id,
            flags: libc::SECCOMP_ADDFD_FLAG_SETFD as u32,
            srcfd: fd.as_fd().as_raw_fd().unsigned_abs(),
            newfd: number.unsigned_abs(),
            newfd_flags: if cloexec {
                libc::O_CLOEXEC.unsigned_abs()
            } else {
                0
            },
        };
        // SAFETY: `ADD_DESCRIPTOR` takes a `seccomp_notif_addfd`.
        Ok(unsafe { self.control(ADD_DESCRIPTOR, &mut request) }?)
    }

    /// # Safety
    /// `T` must be the type that `request` takes.
    unsafe fn control<T>(&self, request: Opcode, argument: &mut T) -> Result<(), Errno> {
        retry_on_intr(|| {
            // SAFETY: the caller guarantees that `T` is the argument type of `request`.
            match unsafe { libc::ioctl(self.0.as_raw_fd(), request as _, &raw mut *argument) } {
                ..0 => Err(last_errno()),
                _ => Ok(()),
            }
        })
    }
}

impl From<OwnedFd> for Listener {
    fn from(fd: OwnedFd) -> Self {
        Self(fd)
    }
}

impl AsFd for Listener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

fn last_errno() -> Errno {
    Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO)
}
