//! Runs a prologue on each new thread of `std::thread`. The standard library has no stable hook for
//! new threads.
//!
//! So this module replaces `pthread_create` in the executable's import table, which affects only
//! this process. If the executable does not import the function, nothing changes.
//!
//! Defining a `pthread_create` symbol would have two drawbacks: it would also affect servers, and
//! it would hide a sanitizer's version of the function.
//!
//! The entry is replaced only in a node without `main`, and in an executable that links the
//! harness.

use std::cell::Cell;
use std::ffi::{CStr, c_int, c_void};
use std::sync::OnceLock;
use std::{mem, ptr, thread};

use super::crash::enable_overflow_reports;
use super::dynamic_section::{self, DynamicSection};
use super::offset_table::{segment_addresses, write_slot};
use super::signal_stack::install_signal_stack;
use crate::util::threads::ThreadPrologue;

/// The start routine of a thread. It is `C-unwind` because `pthread_exit` and `pthread_cancel`
/// unwind through it.
type StartRoutine = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;
type PthreadCreate = unsafe extern "C" fn(
    *mut libc::pthread_t,
    *const libc::pthread_attr_t,
    StartRoutine,
    *mut c_void,
) -> c_int;

const PTHREAD_CREATE_SYMBOL: &CStr = c"pthread_create";

/// The original `pthread_create` that the executable imported.
static ORIGINAL_CREATE: OnceLock<PthreadCreate> = OnceLock::new();
/// The start routine that the standard library uses for all its threads. Threads with another
/// routine, such as those of C libraries, are left unchanged.
static STD_START_ROUTINE: OnceLock<StartRoutine> = OnceLock::new();

/// Returns the prologue of a new thread. It runs on the thread that spawns.
static ON_SPAWN: OnceLock<fn() -> Option<ThreadPrologue>> = OnceLock::new();

thread_local! {
    /// Whether this thread is calling `spawn` only to find out the value of [`STD_START_ROUTINE`].
    static IS_PROBING: Cell<bool> = const { Cell::new(false) };
}

/// Reports stack overflows of the threads that the standard library spawns from now on. Call it
/// once.
///
/// Without an alternate stack, the kernel cannot run any handler after a stack overflow. The
/// standard library provides these stacks only after it has called `main`.
pub fn report_stack_overflow() {
    enable_overflow_reports();
    on_thread_spawn(|| Some(Box::new(install_signal_stack)));
}

/// Calls `make_prologue` whenever the standard library spawns a thread, and runs the result on the
/// new thread. Only the first call in a process has an effect.
pub fn on_thread_spawn(make_prologue: fn() -> Option<ThreadPrologue>) {
    let is_first_call = ON_SPAWN.set(make_prologue).is_ok();
    if !is_first_call {
        return;
    }

    let is_replaced = replace_pthread_create();
    if is_replaced {
        probe_std_start_routine();
    }
}

/// Makes the executable call [`create_with_prologue`] in place of `pthread_create`, and returns
/// whether that succeeded.
fn replace_pthread_create() -> bool {
    // SAFETY: `PTHREAD_CREATE_SYMBOL` is a C string, and the C library's function of that name has
    // the type `PthreadCreate`. `replace_import` ignores its data pointer, which may be null.
    unsafe {
        let original = libc::dlsym(libc::RTLD_DEFAULT, PTHREAD_CREATE_SYMBOL.as_ptr());
        if original.is_null() || !dynamic_section::IS_SUPPORTED {
            return false;
        }

        ORIGINAL_CREATE.get_or_init(|| mem::transmute::<*mut c_void, PthreadCreate>(original));
        libc::dl_iterate_phdr(Some(replace_import), ptr::null_mut()) == REPLACED
    }
}

/// Learns [`STD_START_ROUTINE`], which is private to the standard library, by pretending to spawn a
/// thread.
fn probe_std_start_routine() {
    IS_PROBING.set(true);
    // No thread starts here: `create_with_prologue` records the start routine and returns an error.
    let _ = thread::Builder::new().stack_size(0).spawn(|| {});
    IS_PROBING.set(false);
}

/// Returns the prologue for a new thread, if `routine` shows that the standard library spawns it.
fn prologue_for(routine: StartRoutine) -> Option<ThreadPrologue> {
    if !ptr::fn_addr_eq(*STD_START_ROUTINE.get()?, routine) {
        return None;
    }
    let make_prologue = ON_SPAWN.get()?;
    make_prologue()
}

/// The replacement for `pthread_create`.
unsafe extern "C" fn create_with_prologue(
    thread: *mut libc::pthread_t,
    attributes: *const libc::pthread_attr_t,
    routine: StartRoutine,
    argument: *mut c_void,
) -> c_int {
    if IS_PROBING.get() {
        STD_START_ROUTINE.get_or_init(|| routine);
        return libc::EAGAIN;
    }

    let Some(create) = ORIGINAL_CREATE.get() else {
        return libc::EAGAIN;
    };
    let Some(prologue) = prologue_for(routine) else {
        // SAFETY: these are the caller's arguments.
        return unsafe { create(thread, attributes, routine, argument) };
    };

    let launch = Box::into_raw(Box::new(ThreadLaunch {
        prologue,
        routine,
        argument,
    }));
    // SAFETY: `start_with_prologue` takes the box if the thread was created. Otherwise nothing else
    // refers to the box.
    unsafe {
        let result = create(thread, attributes, start_with_prologue, launch.cast());
        if result != 0 {
            drop(Box::from_raw(launch));
        }
        result
    }
}

struct ThreadLaunch {
    prologue: ThreadPrologue,
    routine: StartRoutine,
    argument: *mut c_void,
}

/// The start routine of a thread with a prologue. Runs the prologue, and then the original routine.
unsafe extern "C-unwind" fn start_with_prologue(launch: *mut c_void) -> *mut c_void {
    // SAFETY: `create_with_prologue` passes a box of this type, whose `argument` is meant for
    // its `routine`.
    unsafe {
        let ThreadLaunch {
            prologue,
            routine,
            argument,
        } = *Box::from_raw(launch.cast::<ThreadLaunch>());
        prologue();
        routine(argument)
    }
}

/// The return values of [`replace_import`]. Both are nonzero, so `dl_iterate_phdr` stops after the
/// first object, which is the executable.
const REPLACED: c_int = 1;
const UNCHANGED: c_int = 2;

/// The `dl_iterate_phdr` callback. Writes [`create_with_prologue`] into each slot through which the
/// executable calls `pthread_create`.
unsafe extern "C" fn replace_import(
    info: *mut libc::dl_phdr_info,
    _: usize,
    _: *mut c_void,
) -> c_int {
    // SAFETY: the loader passes a valid `info`, whose headers describe mapped memory of the
    // executable. Each import table slot holds a pointer to a function with the same type as
    // `create_with_prologue`.
    unsafe {
        let Some(segment) = segment_addresses(&*info, libc::PT_DYNAMIC) else {
            return UNCHANGED;
        };
        let section = DynamicSection::new((*info).dlpi_addr as usize, segment.start);
        let Some(slots) = section.import_slots(PTHREAD_CREATE_SYMBOL) else {
            return UNCHANGED;
        };

        let mut outcome = UNCHANGED;
        for slot in slots {
            let is_written = write_slot(slot, create_with_prologue as PthreadCreate as usize);
            if is_written {
                outcome = REPLACED;
            }
        }
        outcome
    }
}
