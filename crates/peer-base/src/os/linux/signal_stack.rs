//! The alternate stacks on which the crash handler runs, and the recognition of stack overflows.
//!
//! A thread that has overflowed its stack has no room there for a signal handler. So each thread
//! gets a second stack. It also records where its normal stack ends, so that the handler can tell
//! an overflow from other faults.

use std::cell::{Cell, RefCell};
use std::ffi::c_void;
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};

/// The size of the signal handler's stack, not counting the signal frame that the kernel stores
/// there. The handler calls only simple functions such as `write`.
const HANDLER_STACK_SIZE: usize = 16 << 10;
/// A fault within this distance of the stack's lowest address counts as a stack overflow, since a
/// large frame may reach that far below the stack.
const OVERFLOW_MARGIN: usize = 64 << 10;

static IS_ENABLED: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The lowest address of this thread's stack, or 0 if it is not known.
    static STACK_LOW: Cell<usize> = const { Cell::new(0) };
    static HANDLER_STACK: RefCell<Option<HandlerStack>> = const { RefCell::new(None) };
}

/// Makes later calls of [`install_signal_stack`] take effect.
pub(super) fn enable() {
    IS_ENABLED.store(true, Ordering::Relaxed);
}

/// Whether a fault at `address` shows that the calling thread has overflowed its stack. A signal
/// handler may call this function, which reads only a constant-initialised thread-local.
pub(super) fn is_overflow(address: usize) -> bool {
    let low = STACK_LOW.get();
    low != 0 && (low.saturating_sub(OVERFLOW_MARGIN)..low + OVERFLOW_MARGIN).contains(&address)
}

/// Gives the calling thread a stack for the crash handler, if this process reports stack overflows.
pub fn install_signal_stack() {
    if !IS_ENABLED.load(Ordering::Relaxed) {
        return;
    }
    let is_installed = STACK_LOW.get() != 0;
    if is_installed {
        return;
    }

    let stack = HandlerStack::allocate();
    if stack.memory.is_null() {
        return;
    }
    let Some(low) = lowest_stack_address() else {
        return;
    };

    let alternate = libc::stack_t {
        ss_sp: stack.memory,
        ss_flags: 0,
        ss_size: stack.size,
    };
    // SAFETY: the handler's stack is stored in a thread-local, whose destructor disables the stack
    // before freeing it.
    unsafe { libc::sigaltstack(&raw const alternate, ptr::null_mut()) };
    STACK_LOW.set(low);
    HANDLER_STACK.set(Some(stack));
}

/// Asks the C library for the lowest address of the calling thread's stack.
fn lowest_stack_address() -> Option<usize> {
    // SAFETY: `pthread_getattr_np` initialises the attributes before they are read and destroyed.
    unsafe {
        let mut attributes: libc::pthread_attr_t = std::mem::zeroed();
        if libc::pthread_getattr_np(libc::pthread_self(), &raw mut attributes) != 0 {
            return None;
        }

        let mut low = ptr::null_mut::<c_void>();
        let mut size = 0;
        let status =
            libc::pthread_attr_getstack(&raw const attributes, &raw mut low, &raw mut size);
        libc::pthread_attr_destroy(&raw mut attributes);
        (status == 0).then_some(low as usize)
    }
}

/// One thread's alternate stack for the signal handler. It is disabled when the thread ends.
///
/// The memory comes from `malloc`, because the program's allocator may use thread state that the
/// standard library has not yet set up.
struct HandlerStack {
    /// Null if the allocation has failed.
    memory: *mut c_void,
    size: usize,
}

impl HandlerStack {
    fn allocate() -> Self {
        // SAFETY: `getauxval` takes any key, and returns 0 for a value that the kernel does not
        // provide.
        let signal_frame_size = unsafe { libc::getauxval(libc::AT_MINSIGSTKSZ) };
        let size = HANDLER_STACK_SIZE + usize::try_from(signal_frame_size).unwrap_or_default();

        // SAFETY: `malloc` takes any size.
        let memory = unsafe { libc::malloc(size) };
        Self { memory, size }
    }
}

impl Drop for HandlerStack {
    fn drop(&mut self) {
        STACK_LOW.set(0);

        let disabled = libc::stack_t {
            ss_sp: ptr::null_mut(),
            ss_flags: libc::SS_DISABLE,
            ss_size: self.size,
        };
        // SAFETY: the stack is disabled before it is freed, and the pointer came from `malloc`.
        unsafe {
            libc::sigaltstack(&raw const disabled, ptr::null_mut());
            libc::free(self.memory);
        }
    }
}
