//! Copies the stacks of this process's threads. A process cannot trace itself, so a signal makes
//! each thread copy its own stack.
//!
//! The requesting thread stores a request in [`REQUEST`], signals the target thread, and spins. The
//! target's signal handler takes the request out, fills it in, and sets its `is_done`. At the
//! deadline, the requesting thread tries to take the request out itself. Only one of the two can
//! succeed, so the handler never writes to a request that has been freed.

use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::FileExt;
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU32, Ordering};

use libc::{c_int, c_void};

use super::register_snapshot::{RegisterSnapshot, frame_registers, own_context};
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

    let maps = ProcDir::Own.maps().ok()?;
    let ProcFields(status) = ProcDir::Own.status().unwrap_or_default();
    let executable = ProcDir::Own.executable_name().unwrap_or_default();
    for thread in &mut threads {
        thread.trim(&maps);
    }

    Some(ProcessStackCopy {
        threads,
        maps,
        executable,
        status,
    })
}

/// Builds a sample from a `stack` that was copied from the stack pointer upwards.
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
    let request = StackCopyRequest {
        registers: RegisterSnapshot::default(),
        stack: vec![0; MAX_STACK_BYTES],
        memory: memory.as_raw_fd(),
        is_done: AtomicBool::new(false),
    };

    let _guard = REQUEST_LOCK.lock();
    let request = Box::into_raw(Box::new(request));
    TARGET_TID.store(tid, Ordering::Release);
    REQUEST.store(request, Ordering::Release);
    let is_sent = send_copy_signal(tid);

    // SAFETY: `request` is freed only after the handler has set `is_done`, or after this thread has
    // removed the unclaimed request from `REQUEST`.
    let completed = unsafe {
        while !(*request).is_done.load(Ordering::Acquire) {
            let may_still_answer = is_sent && !deadline.remaining().is_zero();
            if may_still_answer {
                std::thread::yield_now();
                continue;
            }

            // Withdraw the request. If the thread has already claimed it, then the thread is
            // copying its stack, so keep waiting.
            let withdrawn = REQUEST.swap(ptr::null_mut(), Ordering::AcqRel);
            if !withdrawn.is_null() {
                drop(Box::from_raw(request));
                return None;
            }
        }
        *Box::from_raw(request)
    };

    Some(new_sample(
        completed.registers.for_unwinding(),
        completed.stack,
    ))
}

/// Makes the thread `tid` run [`handle_copy_signal`]. Returns whether the signal was sent.
fn send_copy_signal(tid: u32) -> bool {
    // The book names this real-time signal, so that users can avoid it.
    let signal = libc::SIGRTMAX() - 3;
    // SAFETY: all zeroes is a valid `sigaction`, and the handler performs only async-signal-safe
    // operations. The signal goes to a thread of this process.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handle_copy_signal as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
        libc::sigaction(signal, &raw const action, ptr::null_mut());

        libc::syscall(libc::SYS_tgkill, libc::getpid(), tid, signal) == 0
    }
}

/// Returns the registers and the stack of the calling thread.
#[inline(never)]
pub fn copy_own_stack() -> Option<ThreadSample> {
    let memory = ProcDir::Own.open_memory().ok()?;
    let mut stack = vec![0; MAX_STACK_BYTES];

    let registers = frame_registers(&own_context());
    let stack_pointer = registers.sp;
    let size = memory.read_at(&mut stack, stack_pointer).ok()?;
    stack.truncate(size);
    Some(new_sample(UnwindRegisters::from_frame(registers), stack))
}

/// Runs on the target thread, and copies its registers and its stack into the pending request.
unsafe extern "C" fn handle_copy_signal(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    if TARGET_TID.load(Ordering::Acquire) != thread_id() {
        return;
    }

    // Access the request through the raw pointer, not a reference to the whole struct: the
    // requesting thread reads `is_done` concurrently.
    let request = REQUEST.swap(ptr::null_mut(), Ordering::AcqRel);
    if request.is_null() {
        return;
    }

    // SAFETY: the kernel passes a valid context. A claimed request stays allocated until `is_done`
    // is set. `pread` is async-signal-safe, and `errno` is restored for the interrupted code.
    unsafe {
        let saved_errno = *libc::__errno_location();
        (*request).registers = RegisterSnapshot::from_signal_context(&*context.cast());

        let stack_pointer = (*request).registers.frame.sp;
        let offset = libc::off_t::try_from(stack_pointer).unwrap_or_default();
        let stack = &mut (*request).stack;
        let size = libc::pread(
            (*request).memory,
            stack.as_mut_ptr().cast(),
            stack.len(),
            offset,
        );
        // `truncate` keeps the capacity, so it frees no memory and is safe in a signal handler.
        stack.truncate(usize::try_from(size).unwrap_or_default());

        *libc::__errno_location() = saved_errno;
        (*request).is_done.store(true, Ordering::Release);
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
