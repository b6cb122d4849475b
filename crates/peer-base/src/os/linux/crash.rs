//! The signal handler that lets the origin inspect a crashing node.
//!
//! The handler writes the registers of the crashing thread to the console, and waits until the
//! origin has copied the stack. Then the node dies as usual. If the server has closed the console
//! descriptor, the node dies at once. The origin gets the exit status from the keeper in either
//! case.
//!
//! This handler also reports stack overflows in a node that runs from a constructor and never
//! reaches `main`. The standard library installs its own overflow handler only when it calls
//! `main`. Without a handler, such a node would die of SIGSEGV without a message.

use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_void};
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering};
use std::time::Duration;

use crate::os::crash_notice::{CrashNotice, FrameRegisters};
use crate::util::timeouts::CRASH_INSPECTION_TIMEOUT;

/// How long a crashing node waits for its origin before it repeats the crash notice.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(500);

/// The size of the signal handler's stack, not counting the signal frame that the kernel stores
/// there. The handler calls only simple functions such as `write`.
const HANDLER_STACK_SIZE: usize = 16 << 10;
/// A fault within this distance of the stack's lowest address counts as a stack overflow, since a
/// large frame may reach that far below the stack.
const OVERFLOW_MARGIN: usize = 64 << 10;

thread_local! {
    /// The lowest address of this thread's stack; 0 where it is not known.
    static STACK_LOW: Cell<usize> = const { Cell::new(0) };
    static STACK: RefCell<Option<HandlerStack>> = const { RefCell::new(None) };
}

static REPORTS_OVERFLOWS: AtomicBool = AtomicBool::new(false);

/// The signals that a process raises itself when it crashes.
pub const CRASH_SIGNALS: [c_int; 5] = [
    libc::SIGSEGV,
    libc::SIGBUS,
    libc::SIGILL,
    libc::SIGFPE,
    libc::SIGABRT,
];

/// The exit status of a process whose `main` panicked. The panic message already gives the source
/// location.
const PANIC_EXIT_STATUS: c_int = 101;

/// The action that each crash signal had before this module installed its handler.
static PREVIOUS_ACTIONS: [OnceLock<libc::sigaction>; CRASH_SIGNALS.len()] =
    [const { OnceLock::new() }; CRASH_SIGNALS.len()];

/// The pid of the process whose crashes are announced to the origin. The pid tells this process
/// apart from its forked children, which must not announce crashes.
static WATCHED_PID: AtomicI32 = AtomicI32::new(0);
/// A duplicate of the console descriptor, and its inode number. Redirecting standard error does not
/// affect the duplicate.
static CONSOLE: OnceLock<(BorrowedFd<'static>, Option<u64>)> = OnceLock::new();
/// Set to 1 once the origin has copied the stack of the crashing thread.
static IS_INSPECTED: AtomicU32 = AtomicU32::new(0);
/// The value of [`WATCHED_PID`] while a crashing thread waits for the origin to copy its stack.
const ANNOUNCED: i32 = -1;

/// Installs the handler for the first `count` signals in `CRASH_SIGNALS`.
fn install_handler(count: usize) {
    for (signal, previous) in CRASH_SIGNALS.iter().zip(&PREVIOUS_ACTIONS).take(count) {
        previous.get_or_init(|| {
            // SAFETY: all zeroes is a valid `sigaction`, and the handler performs only
            // async-signal-safe operations.
            unsafe {
                let (mut action, mut previous): (libc::sigaction, libc::sigaction) =
                    (std::mem::zeroed(), std::mem::zeroed());
                action.sa_sigaction = handle_crash_signal as *const () as usize;
                action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
                libc::sigaction(*signal, &raw const action, &raw mut previous);
                previous
            }
        });
    }
}

/// Turns on stack overflow reports. They cover each thread that later calls [`install_signal_stack`].
pub(super) fn handle_stack_overflow() {
    REPORTS_OVERFLOWS.store(true, Ordering::Relaxed);
    install_handler(2);
}

/// Installs the handler for all crash signals.
pub fn install_crash_handlers() {
    install_handler(CRASH_SIGNALS.len());
}

/// One thread's alternate stack for the signal handler. It is disabled when the thread ends.
///
/// The memory comes from `malloc`, because the program's allocator may use thread state that the
/// standard library has not yet set up.
struct HandlerStack(*mut c_void, usize);

impl Drop for HandlerStack {
    fn drop(&mut self) {
        STACK_LOW.set(0);
        let none = libc::stack_t {
            ss_sp: std::ptr::null_mut(),
            ss_flags: libc::SS_DISABLE,
            ss_size: self.1,
        };
        // SAFETY: the stack is disabled before it is freed, and the pointer came from `malloc`.
        unsafe {
            libc::sigaltstack(&raw const none, std::ptr::null_mut());
            libc::free(self.0);
        }
    }
}

/// Gives the calling thread a stack for the handler, if the handler is installed.
pub fn install_signal_stack() {
    if !REPORTS_OVERFLOWS.load(Ordering::Relaxed) || STACK_LOW.get() != 0 {
        return;
    }
    // SAFETY: `getauxval` takes any key, and returns 0 for a value that the kernel does not
    // provide.
    let frame = unsafe { libc::getauxval(libc::AT_MINSIGSTKSZ) };
    let size = HANDLER_STACK_SIZE + usize::try_from(frame).unwrap_or_default();
    // SAFETY: `malloc` takes any size.
    let stack = HandlerStack(unsafe { libc::malloc(size) }, size);
    if stack.0.is_null() {
        return;
    }
    // SAFETY: `pthread_getattr_np` initialises the attributes before they are read and destroyed.
    // The handler's stack is stored in a thread local, whose destructor disables the stack before
    // freeing it.
    unsafe {
        let mut attributes: libc::pthread_attr_t = std::mem::zeroed();
        if libc::pthread_getattr_np(libc::pthread_self(), &raw mut attributes) != 0 {
            return;
        }
        let (mut low, mut size) = (std::ptr::null_mut::<c_void>(), 0);
        if libc::pthread_attr_getstack(&raw const attributes, &raw mut low, &raw mut size) == 0 {
            let alternative = libc::stack_t {
                ss_sp: stack.0,
                ss_flags: 0,
                ss_size: stack.1,
            };
            libc::sigaltstack(&raw const alternative, std::ptr::null_mut());
            STACK_LOW.set(low as usize);
        }
        libc::pthread_attr_destroy(&raw mut attributes);
    }
    STACK.set(Some(stack));
}

unsafe extern "C" fn handle_crash_signal(
    signal: c_int,
    info: *mut libc::siginfo_t,
    context: *mut c_void,
) {
    // SAFETY: the kernel passes a valid `info` and `context`; reading constant-initialised values,
    // `write`, `sigaction` and `abort` are allowed in a handler.
    unsafe {
        let (address, low) = ((*info).si_addr() as usize, STACK_LOW.get());
        let is_fault = matches!(signal, libc::SIGSEGV | libc::SIGBUS);
        let overflows = is_fault
            && low != 0
            && (low.saturating_sub(OVERFLOW_MARGIN)..low + OVERFLOW_MARGIN).contains(&address);
        if overflows {
            let text = b"\nthread has overflowed its stack\n\
                         fatal runtime error: stack overflow, aborting\n";
            libc::write(2, text.as_ptr().cast(), text.len());
        }
        super::crash_output::save(signal);
        announce(frame_registers(&*context.cast()));
        if overflows {
            libc::abort();
        }
        // Restore the previous signal action. After this handler returns, the same fault occurs
        // again and triggers that action.
        let at = CRASH_SIGNALS.iter().position(|number| *number == signal);
        if let Some(action) = at.and_then(|at| PREVIOUS_ACTIONS[at].get()) {
            libc::sigaction(signal, std::ptr::from_ref(action), std::ptr::null_mut());
        }
        if (*info).si_code <= 0 {
            // The signal came from `abort` or from another process, so no fault will recur on
            // return. Raise the signal again explicitly.
            libc::raise(signal);
        }
    }
}

/// Captures the caller's registers. They are valid only as long as the caller's stack frame is
/// live.
#[inline(always)]
pub(super) fn own_context() -> libc::ucontext_t {
    // SAFETY: all zeroes is a valid `ucontext_t`, which `getcontext` then fills in.
    unsafe {
        let mut context: libc::ucontext_t = std::mem::zeroed();
        libc::getcontext(&raw mut context);
        context
    }
}

/// Extracts the registers needed for unwinding from a signal context.
#[cfg(target_arch = "x86_64")]
pub(super) fn frame_registers(context: &libc::ucontext_t) -> FrameRegisters {
    let register = |at: c_int| context.uc_mcontext.gregs[at as usize].cast_unsigned();
    [
        register(libc::REG_RIP),
        register(libc::REG_RSP),
        register(libc::REG_RBP),
        0,
    ]
}

/// Extracts the registers needed for unwinding from a signal context.
#[cfg(target_arch = "aarch64")]
pub(super) fn frame_registers(context: &libc::ucontext_t) -> FrameRegisters {
    [
        context.uc_mcontext.pc,
        context.uc_mcontext.sp,
        context.uc_mcontext.regs[29],
        context.uc_mcontext.regs[30],
    ]
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(super) fn frame_registers(_: &libc::ucontext_t) -> FrameRegisters {
    [0; 4]
}

/// Asks the origin to inspect this process, and waits until it has done so. Only the first crash is
/// announced. `registers` holds the register values at the time of the fault.
fn announce(registers: FrameRegisters) {
    let Some((console, _)) = CONSOLE
        .get()
        .filter(|(console, before)| inode(console) == *before)
    else {
        return;
    };
    // SAFETY: `getpid` has no arguments and cannot fail.
    let pid = unsafe { libc::getpid() };
    let is_first =
        match WATCHED_PID.compare_exchange(pid, ANNOUNCED, Ordering::Relaxed, Ordering::Relaxed) {
            Ok(_) => true,
            // Another thread has already announced a crash. This thread must wait too, or it would
            // end the process before the origin has inspected it.
            Err(ANNOUNCED) => false,
            Err(_) => return,
        };
    let line = CrashNotice { registers }.line();
    let again = libc::timespec {
        tv_sec: 0,
        tv_nsec: ANNOUNCE_INTERVAL.subsec_nanos().into(),
    };
    for _ in 0..CRASH_INSPECTION_TIMEOUT.as_millis() / ANNOUNCE_INTERVAL.as_millis() {
        // SAFETY: the system calls get valid pointers, and are allowed in a handler.
        unsafe {
            if is_first {
                // Write the notice in every iteration: the origin may have missed the previous one
                // if it was split across two reads.
                libc::write(
                    console.as_raw_fd(),
                    line.bytes().as_ptr().cast(),
                    line.bytes().len(),
                );
            }
            libc::syscall(
                libc::SYS_futex,
                IS_INSPECTED.as_ptr(),
                libc::FUTEX_WAIT,
                0,
                &raw const again,
            );
        }
        if IS_INSPECTED.load(Ordering::Acquire) != 0 {
            break;
        }
    }
}

/// Lets the crashing process end, after the origin has inspected it.
pub fn mark_crash_inspected() {
    IS_INSPECTED.store(1, Ordering::Release);
    // SAFETY: the futex word is a static, so it lives as long as the process.
    unsafe {
        libc::syscall(
            libc::SYS_futex,
            IS_INSPECTED.as_ptr(),
            libc::FUTEX_WAKE,
            i32::MAX,
        )
    };
}

/// Arranges for the origin to inspect this process when it crashes or exits with an error status.
pub fn announce_crashes(console: BorrowedFd<'static>) {
    let inode = inode(&console);
    CONSOLE.get_or_init(|| (console, inode));
    install_handler(CRASH_SIGNALS.len());
    WATCHED_PID.store(std::process::id().cast_signed(), Ordering::Relaxed);
    crate::os::at_exit_with_status(announce_exit);
}

/// Marks the coming exit as intentional, so that it is not announced to the origin.
pub fn expect_exit() {
    WATCHED_PID.store(0, Ordering::Relaxed);
}

/// Whether a thread has announced a crash and still waits for the origin's answer. As a side
/// effect, if no crash has been announced, this function turns off future announcements.
pub fn awaits_inspection_or_disarm() -> bool {
    let before = WATCHED_PID.compare_exchange(
        std::process::id().cast_signed(),
        0,
        Ordering::Relaxed,
        Ordering::Relaxed,
    );
    before == Err(ANNOUNCED) && IS_INSPECTED.load(Ordering::Acquire) == 0
}

/// Whether a report should show where `exit` was called with this status. This is false for success
/// and for a panic.
pub fn has_exit_site(status: c_int) -> bool {
    status != 0 && status != PANIC_EXIT_STATUS
}

fn inode(fd: &BorrowedFd<'_>) -> Option<u64> {
    Some(rustix::fs::fstat(fd).ok()?.st_ino)
}

extern "C" fn announce_exit(status: c_int, _: *mut c_void) {
    if has_exit_site(status) {
        announce(frame_registers(&own_context()));
    }
}
