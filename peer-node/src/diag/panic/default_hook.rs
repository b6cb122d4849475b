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

/// A panic hook that has been removed, so that another hook can wrap it.
pub(super) struct PreviousHook {
    pub(super) hook: BoxedPanicHook,
    /// Whether it is the standard library's default hook, with or without the masking wrapper.
    pub(super) is_default: bool,
}

static STD_HOOK: OnceLock<BoxedPanicHook> = OnceLock::new();

/// Whether secrets are masked. This is off at first, because a server may link the harness, too. A
/// server runs no test, so its panics stay unchanged.
static IS_MASKING: AtomicBool = AtomicBool::new(false);

/// Wraps the standard library's hook, unless a constructor of the user has replaced that.
pub fn wrap_default_hook() {
    let PreviousHook { hook, is_default } = take_current_hook();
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

/// Removes and returns the current hook.
pub(super) fn take_current_hook() -> PreviousHook {
    let hook = take_hook();
    // The first `take_hook` has restored the default hook, so a second one returns it.
    let std_hook = take_hook();

    let is_default = is_same_hook(&hook, &std_hook) || is_same_hook(&hook, &masking_hook());
    PreviousHook { hook, is_default }
}

/// Compares the addresses and the vtables of two hooks. A boxed function has no data, so only its
/// vtable identifies it.
fn is_same_hook(a: &BoxedPanicHook, b: &BoxedPanicHook) -> bool {
    std::ptr::eq(a.as_ref(), b.as_ref())
}

// An inlined copy could have another vtable, which `is_same_hook` compares.
#[inline(never)]
fn masking_hook() -> BoxedPanicHook {
    Box::new(print_masked)
}

/// Prints a panic whose message has a secret, with that secret masked. The standard library's hook
/// prints every other panic.
#[expect(
    clippy::print_stderr,
    reason = "libtest captures this macro, but not direct writes to standard error"
)]
fn print_masked(info: &PanicHookInfo<'_>) {
    // `masked` returns an owned text only if it has found a secret.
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
    } else if let Some(std_hook) = STD_HOOK.get() {
        std_hook(info);
    }
}
