//! Observes the end of a plain test, for which libtest has no hook.
//!
//! On x86-64, Rust code calls the functions of another crate through the global offset table. This module replaces two
//! entries of that table. Such an entry exists only for a function that is exported, and that therefore has the calling
//! convention of its signature.

use std::fmt::Arguments;
use std::mem::transmute;
use std::sync::{Arc, Mutex, OnceLock};

use peer_base::diag::libraries::libtest;
use peer_base::os::write_slot;

use crate::os::functions::Functions;

type Print = fn(Arguments<'_>);
type Capture = Option<Arc<Mutex<Vec<u8>>>>;
type SetCapture = fn(Capture) -> Capture;

struct Observed {
    on_error: fn(Arguments<'_>, Print),
    on_release: fn(),
    /// `None` if no test returns a `Result`, or if the linker has removed the entry, as GNU ld does.
    print: Option<Print>,
    set_capture: SetCapture,
}

static OBSERVED: OnceLock<Observed> = OnceLock::new();

/// Calls `on_error` in place of the function that prints the error of a test, which it receives. Calls `on_release` just
/// before libtest stops capturing the output of a thread. Returns false if the latter is not possible. For the former,
/// see [`observes_errors`].
pub fn observe_tests(on_error: fn(Arguments<'_>, Print), on_release: fn()) -> bool {
    let [printing, capturing] = [libtest::PRINTS_RESULT, libtest::SETS_CAPTURE].map(|it| Functions::named(it).slot());
    let Some((capture_slot, set_capture)) = capturing else { return false };
    let (print_slot, print) = printing.unzip();
    // SAFETY: the standard library defines the two functions with these types, and the same compiler has built it.
    unsafe {
        let print = print.map(|print| transmute::<usize, Print>(print));
        let set_capture = transmute::<usize, SetCapture>(set_capture);
        OBSERVED.set(Observed { on_error, on_release, print, set_capture }).is_ok()
            && print_slot.is_none_or(|slot| write_slot(slot, print_error as Print as usize))
            && write_slot(capture_slot, change_capture as SetCapture as usize)
    }
}

/// Whether [`observe_tests`] has replaced the function that prints the error of a test.
pub fn observes_errors() -> bool {
    OBSERVED.get().is_some_and(|observed| observed.print.is_some())
}

fn print_error(error: Arguments<'_>) {
    if let Some(Observed { on_error, print: Some(print), .. }) = OBSERVED.get() {
        on_error(error, *print);
    }
}

fn change_capture(capture: Capture) -> Capture {
    let observed = OBSERVED.get()?;
    if capture.is_none() {
        (observed.on_release)();
    }
    (observed.set_capture)(capture)
}
