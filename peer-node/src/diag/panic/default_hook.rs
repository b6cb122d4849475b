//! Keeps the standard library's panic hook from printing the secrets of a test.
//!
//! A hook cannot change the message for the hook that it wraps, and the hooks of libtest and of the
//! user must always run. So this hook is installed before `main`, below all others.

use std::borrow::Cow;
use std::panic::{PanicHookInfo, set_hook, take_hook};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::text::sanitize;

use super::frames::PanicFrames;
use super::payload;

pub(super) type BoxedPanicHook = Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>;

static STD_HOOK: OnceLock<BoxedPanicHook> = OnceLock::new();

/// A server may link the harness, too. Its panics stay unchanged, because it runs no test.
static IS_MASKING: AtomicBool = AtomicBool::new(false);

/// Wraps the standard library's hook, unless a constructor of the user has replaced that.
pub fn wrap_default_hook() {
    let (hook, is_default) = take_current_hook();
    if is_default {
        STD_HOOK.get_or_init(|| hook);
        set_hook(masking_hook());
    } else {
        set_hook(hook);
    }
}

/// Masks the secrets in all later panic messages.
pub fn start_masking() {
    IS_MASKING.store(true, Ordering::Relaxed);
}

/// Removes the current hook. Also returns whether that is the default hook, wrapped or not.
pub(super) fn take_current_hook() -> (BoxedPanicHook, bool) {
    let hook = take_hook();
    // The first `take_hook` has restored the default hook, so a second one returns it.
    let is_default = [take_hook(), masking_hook()]
        .iter()
        .any(|default| std::ptr::eq(&raw const *hook, &raw const **default));
    (hook, is_default)
}

// An inlined copy could have another vtable, which `take` compares.
#[inline(never)]
fn masking_hook() -> BoxedPanicHook {
    Box::new(print_masked)
}

#[expect(
    clippy::print_stderr,
    reason = "libtest captures this macro, but not direct writes to standard error"
)]
fn print_masked(info: &PanicHookInfo<'_>) {
    if IS_MASKING.load(Ordering::Relaxed)
        && let Cow::Owned(message) = sanitize::masked(&payload::message(info.payload()))
        && let Some(location) = info.location()
    {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("<unnamed>");
        eprintln!("\nthread '{name}' panicked at {location}:\n{message}");
        if let Some(backtrace) = PanicFrames::capture().format_if_requested() {
            eprintln!("stack backtrace:\n{backtrace}");
        }
    } else if let Some(standard) = STD_HOOK.get() {
        standard(info);
    }
}
