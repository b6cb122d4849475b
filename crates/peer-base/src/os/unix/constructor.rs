//! Runs code before `main`, in a constructor of this executable. That code can access the
//! command-line arguments and run the remaining constructors.
//!
//! The `ctor` crate is not used, because it provides neither: a node must hide one of its
//! arguments, and a node without `main` must run the constructors that follow its own.

use std::ffi::{CStr, OsString, c_char, c_int};
use std::os::unix::ffi::OsStringExt;

use crate::os::image;

/// A function that the loader calls before main, with the arguments of main.
pub type Constructor = extern "C" fn(c_int, *mut *mut c_char, *const *const c_char);

/// Runs a function before `main`. On Linux, the function runs after the standard library's
/// constructor (priority 99), which stores the arguments. The function runs before all constructors
/// that have no priority, so that the console captures the output of those constructors.
#[macro_export]
#[doc(hidden)]
macro_rules! before_main {
    ($function:path) => {
        #[used]
        #[allow(
            unsafe_code,
            reason = "the table of constructors contains functions of exactly this type"
        )]
        #[cfg_attr(target_os = "linux", unsafe(link_section = ".init_array.00200"))]
        #[cfg_attr(
            target_os = "macos",
            unsafe(link_section = "__DATA,__mod_init_func,mod_init_funcs")
        )]
        static BEFORE_MAIN: $crate::os::Constructor = {
            extern "C" fn call(
                argc: std::ffi::c_int,
                argv: *mut *mut std::ffi::c_char,
                envp: *const *const std::ffi::c_char,
            ) {
                // SAFETY: the loader calls this constructor with these arguments.
                $function(&unsafe { $crate::os::BeforeMain::new(argc, argv, envp, call) });
            }
            call
        };
    };
}
pub use before_main;

/// The arguments that the loader passed to a constructor. Holding a `BeforeMain` proves that `main`
/// has not begun.
#[derive(Debug)]
pub struct BeforeMain {
    argc: c_int,
    argv: *mut *mut c_char,
    envp: *const *const c_char,
    current_constructor: Constructor,
}

impl BeforeMain {
    /// Only the macro `before_main` calls this.
    ///
    /// # Safety
    /// The arguments must be those that the loader has passed to `current_constructor`.
    pub unsafe fn new(
        argc: c_int,
        argv: *mut *mut c_char,
        envp: *const *const c_char,
        current_constructor: Constructor,
    ) -> Self {
        if cfg!(target_env = "musl") {
            return Self::from_initial_stack(current_constructor);
        }
        Self {
            argc,
            argv,
            envp,
            current_constructor,
        }
    }

    /// Finds the arguments of `main` on the initial stack, since musl does not pass them to
    /// constructors. Finds no arguments if the environment has been modified.
    fn from_initial_stack(current_constructor: Constructor) -> Self {
        unsafe extern "C" {
            static environ: *mut *mut c_char;
        }

        let mut count = 0;
        let address_in_this_frame = (&raw const count).addr();
        // SAFETY: if `environ` points above this stack frame, it points into the initial stack.
        // There, the System V ABI places the argument count, the argument pointers and a null
        // pointer directly before the environment.
        unsafe {
            let mut argv = std::ptr::null_mut();
            if environ.addr() >= address_in_this_frame {
                // Walk back from the null pointer, and count the argument pointers. The first word
                // that equals the count so far is `argc`, because no pointer is that small.
                argv = environ.sub(1);
                while argv.sub(1).read().addr() != count {
                    argv = argv.sub(1);
                    count += 1;
                }
            }

            Self {
                argc: c_int::try_from(count).unwrap_or_default(),
                argv,
                envp: environ.cast(),
                current_constructor,
            }
        }
    }

    /// Returns the command-line arguments. With musl, `std::env::args` does not have them until
    /// `main` starts.
    pub fn args(&self) -> Vec<OsString> {
        let count = usize::try_from(self.argc).unwrap_or_default();
        let mut args = Vec::new();
        for index in 0..count {
            // SAFETY: `argv` has `argc` pointers.
            let pointer = unsafe { self.argv.add(index).read() };
            if pointer.is_null() {
                break;
            }

            // SAFETY: each pointer before the first null one is a C string.
            let arg = unsafe { CStr::from_ptr(pointer) };
            args.push(OsString::from_vec(arg.to_bytes().to_vec()));
        }
        args
    }

    /// Removes argument number `index` from what `std::env::args` and `main` see.
    pub fn hide_argument(&self, index: usize) {
        let count = usize::try_from(self.argc).unwrap_or_default();
        if self.argv.is_null() {
            return;
        }

        // Shift the later arguments and the final null pointer down. `std` stops at a null pointer,
        // so `argc` need not change.
        for slot in index..count {
            // SAFETY: before `main` there is only one thread, and `argv[0..=argc]` is a valid array
            // whose last element is null.
            unsafe { self.argv.add(slot).write(self.argv.add(slot + 1).read()) };
        }
    }

    /// Runs the constructors that the loader would run after the current one. Use this in a process
    /// that never returns from the current constructor. Every node needs these constructors,
    /// because they initialize the static objects of linked C++ libraries and the tables of other
    /// crates.
    pub fn run_later_constructors(&self) {
        let current = self.current_constructor as usize;
        let later_constructors = image::constructors()
            .into_iter()
            .skip_while(|address| *address != current)
            .skip(1);

        for address in later_constructors {
            // SAFETY: `address` is a constructor of this executable. The loader would call it next,
            // with the same arguments.
            unsafe {
                let constructor = std::mem::transmute::<usize, Constructor>(address);
                constructor(self.argc, self.argv, self.envp);
            }
        }
    }
}

/// Sets a variable of the environment.
pub fn set_variable(_: &BeforeMain, name: &std::ffi::OsStr, value: &std::ffi::OsStr) {
    // SAFETY: before `main` there is only one thread, so no other thread reads the environment.
    unsafe { std::env::set_var(name, value) };
}

/// Removes a variable from the environment.
pub(crate) fn remove_variable(_: &BeforeMain, name: &str) {
    // SAFETY: before `main` there is only one thread, so no other thread reads the environment.
    unsafe { std::env::remove_var(name) };
}
