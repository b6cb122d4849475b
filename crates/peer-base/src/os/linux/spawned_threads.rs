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
use std::ffi::{CStr, c_char, c_int, c_void};
use std::sync::OnceLock;
use std::{mem, ptr, slice, thread};

use super::crash::{handle_stack_overflow, install_signal_stack};
use super::offset_table::{segment_addresses, write_slot};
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

/// Tags of the dynamic section.
const DT_PLTRELSZ: usize = 2;
const DT_STRTAB: usize = 5;
const DT_SYMTAB: usize = 6;
const DT_RELA: usize = 7;
const DT_RELASZ: usize = 8;
const DT_JMPREL: usize = 23;
const DT_RELACOUNT: usize = 0x6fff_fff9;

/// The kinds of relocations that store the address of an imported function: `GLOB_DAT` and
/// `JUMP_SLOT`.
const IMPORT_RELOCATIONS: &[u64] = if cfg!(target_arch = "x86_64") {
    &[6, 7]
} else if cfg!(target_arch = "aarch64") {
    &[1025, 1026]
} else {
    &[]
};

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
    handle_stack_overflow();
    on_thread_spawn(|| Some(Box::new(install_signal_stack)));
}

/// Calls `prologue` whenever the standard library spawns a thread. Only the first call in a process
/// has an effect.
pub fn on_thread_spawn(prologue: fn() -> Option<ThreadPrologue>) {
    if ON_SPAWN.set(prologue).is_err() {
        return;
    }
    // SAFETY: `PTHREAD_CREATE_SYMBOL` is a C string, and the C library's function of that name has the type
    // `PthreadCreate`. `replace_import` ignores its data pointer, so that pointer may be null.
    unsafe {
        let found = libc::dlsym(libc::RTLD_DEFAULT, PTHREAD_CREATE_SYMBOL.as_ptr());
        if found.is_null() || IMPORT_RELOCATIONS.is_empty() {
            return;
        }
        ORIGINAL_CREATE.get_or_init(|| mem::transmute::<*mut c_void, PthreadCreate>(found));
        if libc::dl_iterate_phdr(Some(replace_import), ptr::null_mut()) != REPLACED {
            return;
        }
    }
    IS_PROBING.set(true);
    // No thread starts here: `create` records the start routine and returns an error.
    drop(thread::Builder::new().stack_size(0).spawn(|| {}));
    IS_PROBING.set(false);
}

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
    let is_of_std = STD_START_ROUTINE
        .get()
        .is_some_and(|of_std| ptr::fn_addr_eq(*of_std, routine));
    let Some(prologue) = ON_SPAWN
        .get()
        .filter(|_| is_of_std)
        .and_then(|on_spawn| on_spawn())
    else {
        // SAFETY: these are the caller's arguments.
        return unsafe { create(thread, attributes, routine, argument) };
    };
    let launch = Box::into_raw(Box::new(ThreadLaunch {
        prologue,
        routine,
        argument,
    }));
    // SAFETY: `start` takes the box if the thread was created. Otherwise nothing else refers to the
    // box.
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

unsafe extern "C-unwind" fn start_with_prologue(launch: *mut c_void) -> *mut c_void {
    // SAFETY: `create` passes a box of this type, whose `argument` is meant for its `routine`.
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

unsafe extern "C" fn replace_import(
    info: *mut libc::dl_phdr_info,
    _: usize,
    _: *mut c_void,
) -> c_int {
    // SAFETY: the loader passes a valid `info`, whose headers describe mapped memory of the
    // executable. Each import table slot holds a pointer to a function with the same type as
    // `create`.
    unsafe {
        let base = (*info).dlpi_addr as usize;
        let slots = segment_addresses(&*info, libc::PT_DYNAMIC)
            .and_then(|dynamic| find_import_slots(base, dynamic.start));
        let replace =
            |slot: &usize| write_slot(*slot, create_with_prologue as PthreadCreate as usize);
        if slots
            .unwrap_or_default()
            .into_iter()
            .filter(replace)
            .count()
            > 0
        {
            REPLACED
        } else {
            UNCHANGED
        }
    }
}

/// Returns the addresses of the import table slots in which the loader has stored the address of
/// [`PTHREAD_CREATE_SYMBOL`].
///
/// # Safety
/// `dynamic` is the address of the dynamic section of a 64-bit executable that is loaded at `base`.
unsafe fn find_import_slots(base: usize, dynamic: usize) -> Option<Vec<usize>> {
    // SAFETY: the dynamic section is a list of tag-value pairs that ends with the tag 0. The tables
    // that it points to are valid, since the loader has already used them.
    unsafe {
        let entries = (0..)
            .map(|at| (dynamic as *const [usize; 2]).add(at).read())
            .take_while(|[tag, _]| *tag != 0);
        let value = |wanted| {
            entries
                .clone()
                .find(|[tag, _]| *tag == wanted)
                .map(|[_, value]| value)
        };
        // The loader has already added `base` to these addresses, unless the dynamic section is
        // read-only.
        let address = |tag| value(tag).map(|value| if value < base { base + value } else { value });
        let table = |start, bytes| {
            Some(slice::from_raw_parts(
                address(start)? as *const [u64; 3],
                value(bytes)? / size_of::<[u64; 3]>(),
            ))
        };
        let (symbols, names) = (
            address(DT_SYMTAB)? as *const libc::Elf64_Sym,
            address(DT_STRTAB)? as *const c_char,
        );
        // Skip the relative relocations, which have no symbol. They come first and make up most of
        // the table.
        let of_data =
            table(DT_RELA, DT_RELASZ).and_then(|all| all.get(value(DT_RELACOUNT).unwrap_or(0)..));
        let relocations = of_data
            .into_iter()
            .chain(table(DT_JMPREL, DT_PLTRELSZ))
            .flatten();
        let is_wanted = |[_, info, _]: &&[u64; 3]| {
            IMPORT_RELOCATIONS.contains(&(info & 0xffff_ffff))
                && CStr::from_ptr(names.add((*symbols.add((info >> 32) as usize)).st_name as usize))
                    == PTHREAD_CREATE_SYMBOL
        };
        Some(
            relocations
                .filter(is_wanted)
                .map(|[offset, ..]| base + *offset as usize)
                .collect(),
        )
    }
}
