//! Copies the stacks of this process's threads. A process cannot trace itself, so a signal makes
//! each thread copy its own stack.

use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::FileExt;
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU32, Ordering};

use libc::{c_int, c_void};

use super::crash;
use super::register_snapshot::RegisterSnapshot;
use crate::os::procfs::{ProcDir, ProcFields};
use crate::os::stack_copy::{ProcessStackCopy, ThreadSample, UnwindRegisters};
use crate::util::mutex::Mutex;
use crate::util::timeouts::Deadline;

/// The maximum number of stack bytes that are copied.
const MAX_STACK_BYTES: usize = 256 << 10;

/// A request to copy a stack. The signalled thread stores its registers and its stack bytes here.
struct StackCopyRequest {
    registers: RegisterSnapshot,
    stack: Vec<u8>,
    /// A descriptor of `/proc/self/mem`. Reading the stack through it stops at unmapped memory,
    /// where a direct copy would crash.
    memory: RawFd,
    is_done: AtomicBool,
}

/// Serializes the requests to copy a stack.
static REQUEST_LOCK: Mutex<()> = Mutex::new(());
/// The id of the thread that is asked to copy its stack. The handler checks it, because the signal
/// for an earlier request may arrive late.
static TARGET_TID: AtomicU32 = AtomicU32::new(0);
/// The pending request. The signalled thread claims it by swapping in a null pointer.
static REQUEST: AtomicPtr<StackCopyRequest> = AtomicPtr::new(ptr::null_mut());

/// Copies the stacks of all threads of this process except the calling thread. Omits each thread
/// that has not answered by the deadline.
pub fn copy_other_stacks(deadline: Deadline) -> Option<ProcessStackCopy> {
    let others = ProcDir::Own.threads().filter(|tid| *tid != thread_id());
    let mut threads: Vec<_> = others.filter_map(|tid| copy_stack(tid, deadline)).collect();
    let (maps, ProcFields(status)) = (
        ProcDir::Own.maps().ok()?,
        ProcDir::Own.status().unwrap_or_default(),
    );
    let executable = ProcDir::Own.executable_name().unwrap_or_default();
    threads.iter_mut().for_each(|thread| thread.trim(&maps));
    Some(ProcessStackCopy {
        threads,
        maps,
        executable,
        status,
    })
}

fn new_sample(registers: UnwindRegisters, stack: Vec<u8>) -> ThreadSample {
    ThreadSample {
        tid: None,
        start: registers.sp,
        registers,
        stack,
    }
}

/// Returns the registers of a thread, and its stack starting at the stack pointer. Returns `None`
/// if the thread does not respond before the deadline. That happens if the thread has exited or
/// blocks the signal.
pub fn copy_stack(tid: u32, deadline: Deadline) -> Option<ThreadSample> {
    let memory = ProcDir::Own.open_memory().ok()?;
    let (descriptor, is_done) = (memory.as_raw_fd(), AtomicBool::new(false));
    let copy = StackCopyRequest {
        registers: RegisterSnapshot::default(),
        stack: vec![0; MAX_STACK_BYTES],
        memory: descriptor,
        is_done,
    };
    let _turn = REQUEST_LOCK.lock();
    let copy = Box::into_raw(Box::new(copy));
    TARGET_TID.store(tid, Ordering::Release);
    REQUEST.store(copy, Ordering::Release);
    // SAFETY: all zeroes is a valid `sigaction`, and the handler performs only async-signal-safe
    // operations. The signal goes to a thread of this process. `copy` is freed only after the
    // handler has set `is_done`, or after this thread has removed the unclaimed request from
    // `REQUEST`.
    unsafe {
        let signal = libc::SIGRTMAX() - 3;
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handle_copy_signal as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
        libc::sigaction(signal, &raw const action, ptr::null_mut());
        let is_sent = libc::syscall(libc::SYS_tgkill, libc::getpid(), tid, signal) == 0;
        while !(*copy).is_done.load(Ordering::Acquire) {
            if !is_sent || deadline.remaining().is_zero() {
                if REQUEST.swap(ptr::null_mut(), Ordering::AcqRel).is_null() {
                    // The thread has already claimed the request and is copying its stack, so keep
                    // waiting.
                    continue;
                }
                drop(Box::from_raw(copy));
                return None;
            }
            std::thread::yield_now();
        }
        let StackCopyRequest {
            registers, stack, ..
        } = *Box::from_raw(copy);
        Some(new_sample(registers.for_unwinding(), stack))
    }
}

/// Returns the registers and the stack of the calling thread.
#[inline(never)]
pub fn copy_own_stack() -> Option<ThreadSample> {
    let (memory, mut stack) = (ProcDir::Own.open_memory().ok()?, vec![0; MAX_STACK_BYTES]);
    let registers = crash::frame_registers(&crash::own_context());
    let size = memory.read_at(&mut stack, registers[1]).ok()?;
    stack.truncate(size);
    Some(new_sample(UnwindRegisters::from_frame(registers), stack))
}

unsafe extern "C" fn handle_copy_signal(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes a valid context. A claimed request stays allocated until `is_done`
    // is set. `pread` is async-signal-safe, and `errno` is restored for the interrupted code.
    unsafe {
        if TARGET_TID.load(Ordering::Acquire) != thread_id() {
            return;
        }
        // Access the request through the raw pointer, not a reference to the whole struct: the
        // requesting thread reads `is_done` concurrently.
        let copy = REQUEST.swap(ptr::null_mut(), Ordering::AcqRel);
        if !copy.is_null() {
            let errno = *libc::__errno_location();
            (*copy).registers = RegisterSnapshot::from_signal_context(&*context.cast());
            let (stack, start) = (
                &mut (*copy).stack,
                libc::off_t::try_from((*copy).registers.frame[1]).unwrap_or_default(),
            );
            let read = libc::pread(
                (*copy).memory,
                stack.as_mut_ptr().cast(),
                stack.len(),
                start,
            );
            // `truncate` keeps the capacity, so it frees no memory and is safe in a signal handler.
            stack.truncate(usize::try_from(read).unwrap_or_default());
            *libc::__errno_location() = errno;
            (*copy).is_done.store(true, Ordering::Release);
        }
    }
}

/// Returns the kernel's id of the calling thread.
pub fn thread_id() -> u32 {
    // Uses rustix, because glibc provides `gettid` only since version 2.30.
    rustix::thread::gettid()
        .as_raw_nonzero()
        .get()
        .unsigned_abs()
}
