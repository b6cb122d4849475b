//! Code that runs before main: a constructor of this executable, its arguments, and the other constructors.

use std::ffi::{c_char, c_int};

/// A function that glibc calls before main, with the arguments of main.
pub(crate) type Constructor = extern "C" fn(c_int, *mut *mut c_char, *const *const c_char);

// The bounds of the executable's own table of constructors, which every linker defines. The constructors of libraries
// run earlier.
unsafe extern "C" {
    static __init_array_start: Constructor;
    static __init_array_end: Constructor;
}

/// Runs a function before main. It runs after the standard library's own constructor (number 99), which stores the
/// arguments, and before all constructors without a number, so that their output is on the console.
macro_rules! before_main {
    ($function:path) => {
        // The unit tests contain this crate twice. The copy that `peer` links has the hook.
        #[cfg_attr(test, expect(dead_code, reason = "the unit tests do not put it in the table"))]
        #[cfg_attr(not(test), used)]
        #[allow(unsafe_code, reason = "the table of constructors contains functions of exactly this type")]
        #[cfg_attr(not(test), unsafe(link_section = ".init_array.00200"))]
        static BEFORE_MAIN: $crate::os::Constructor = {
            extern "C" fn call(
                argc: std::ffi::c_int,
                argv: *mut *mut std::ffi::c_char,
                envp: *const *const std::ffi::c_char,
            ) {
                $function(&$crate::os::Start::new(argc, argv, envp, call));
            }
            call
        };
    };
}
pub(crate) use before_main;

/// The arguments of a constructor. This value proves that the process has not reached its main.
#[derive(Debug)]
pub(crate) struct Start {
    argc: c_int,
    argv: *mut *mut c_char,
    envp: *const *const c_char,
    own: Constructor,
}

impl Start {
    /// Only `before_main` calls this, with what glibc passes to a constructor.
    pub(crate) fn new(argc: c_int, argv: *mut *mut c_char, envp: *const *const c_char, own: Constructor) -> Self {
        Self { argc, argv, envp, own }
    }

    /// Removes argument number `index` from what `std::env::args` and `main` see.
    pub(crate) fn hide(&self, index: usize) {
        let count = usize::try_from(self.argc).unwrap_or_default();
        if self.argv.is_null() {
            return;
        }
        // `std` reads up to its count or a null pointer, whichever comes first.
        for at in index..count {
            // SAFETY: before main there is one thread, and argv[0..=argc] is an array, the last of which is null.
            unsafe { self.argv.add(at).write(self.argv.add(at + 1).read()) };
        }
    }

    /// Runs the constructors that glibc would run after this one, in a process that never returns from it. Every node
    /// needs them: they set up static objects of linked C++ libraries, and the tables of other crates.
    pub(crate) fn run_later_constructors(&self) {
        let mut entry = &raw const __init_array_start;
        let end = &raw const __init_array_end;
        let mut later = false;
        while entry < end {
            // SAFETY: between its bounds, which the linker sets, the table holds one word for each constructor; a
            // word of zeros or ones is left out, as glibc would leave it out.
            let word = unsafe { entry.cast::<usize>().read() };
            if later && word != 0 && word != usize::MAX {
                // SAFETY: it is a constructor of this executable, and glibc would call it next, with the same
                // arguments.
                unsafe { entry.read()(self.argc, self.argv, self.envp) };
            }
            later |= word == self.own as usize;
            // SAFETY: `entry` is below `end`.
            entry = unsafe { entry.add(1) };
        }
    }
}

/// Sets a variable of the environment.
pub(crate) fn set_variable(_: &Start, name: &std::ffi::OsStr, value: &std::ffi::OsStr) {
    // SAFETY: before main there is one thread, so no other reads the environment.
    unsafe { std::env::set_var(name, value) };
}

/// Removes a variable from the environment.
pub(crate) fn remove_variable(_: &Start, name: &str) {
    // SAFETY: before main there is one thread, so no other reads the environment.
    unsafe { std::env::remove_var(name) };
}
