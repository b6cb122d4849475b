//! Faults and their handlers. A comment marks each line that a report must name.

use std::mem::{MaybeUninit, zeroed};
use std::ptr::null_mut;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU32, Ordering::Relaxed};

use libc::{c_int, c_void};

const PAGE: usize = 4096;

/// The page whose writes fault.
static GUARDED: AtomicPtr<c_void> = AtomicPtr::new(null_mut());
/// Where a handler jumps to, as `siglongjmp` does.
static LANDING: AtomicPtr<libc::ucontext_t> = AtomicPtr::new(null_mut());
static HANDLED: AtomicU32 = AtomicU32::new(0);
static IS_DELEGATED: AtomicBool = AtomicBool::new(false);

/// Installs a handler for SIGSEGV and SIGABRT.
pub(crate) fn handle(how: &str, flags: &[&str]) {
    let handler: extern "C" fn(c_int) = match how {
        "return" => unprotect,
        "slowly" => unprotect_slowly,
        "chain" => pass_on,
        "jump" => jump,
        "hang" => hang,
        "spin" => spin,
        "deep" => hang_deep,
        "abort" => abort,
        "exit" => exit_as_a_shell,
        "delegate" => {
            std::thread::spawn(|| {
                while !IS_DELEGATED.load(Relaxed) {
                    std::thread::yield_now();
                }
                unsafe { libc::_exit(70) }
            });
            delegate
        }
        _ => panic!("unknown handler {how}"),
    };
    unsafe {
        let mut action: libc::sigaction = zeroed();
        action.sa_sigaction = handler as usize;
        for flag in flags {
            match *flag {
                "nodefer" => action.sa_flags |= libc::SA_NODEFER,
                "onstack" => action.sa_flags |= libc::SA_ONSTACK,
                "siginfo" => action.sa_flags |= libc::SA_SIGINFO,
                "resethand" => action.sa_flags |= libc::SA_RESETHAND,
                "masked" => _ = libc::sigfillset(&raw mut action.sa_mask),
                _ => panic!("unknown flag {flag}"),
            }
        }
        for signal in [libc::SIGSEGV, libc::SIGABRT] {
            libc::sigaction(signal, &raw const action, null_mut());
        }
    }
}

/// Uses as much stack as a crash reporter with a large buffer.
extern "C" fn hang_deep(signal: c_int) {
    let buffer = [0_u8; 1 << 20];
    std::hint::black_box(&buffer);
    hang(signal);
}

/// Writes to a protected page `count` times.
pub(crate) fn fault(count: u32) {
    unsafe {
        let page = libc::mmap(
            null_mut(),
            PAGE,
            libc::PROT_NONE,
            libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
            -1,
            0,
        );
        let mut landing: libc::ucontext_t = zeroed();
        GUARDED.store(page, Relaxed);
        LANDING.store(&raw mut landing, Relaxed);
        HANDLED.store(0, Relaxed);
        libc::getcontext(&raw mut landing);
        while HANDLED.load(Relaxed) < count {
            libc::mprotect(page, PAGE, libc::PROT_NONE);
            *page.cast::<u32>() = HANDLED.load(Relaxed); // fault
        }
    }
    println!("{} faults", HANDLED.load(Relaxed));
}

/// Faults for ever, each time with the same registers, so that all signal frames are equal.
pub(crate) fn fault_alike() {
    unsafe {
        let page = libc::mmap(
            null_mut(),
            PAGE,
            libc::PROT_NONE,
            libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
            -1,
            0,
        );
        GUARDED.store(page, Relaxed);
        loop {
            libc::mprotect(page, PAGE, libc::PROT_NONE);
            *page.cast::<u32>() = 1;
        }
    }
}

pub(crate) fn block_signals() {
    unsafe {
        let mut set: libc::sigset_t = zeroed();
        libc::sigfillset(&raw mut set);
        // The test stops this program with SIGTERM.
        libc::sigdelset(&raw mut set, libc::SIGTERM);
        libc::sigprocmask(libc::SIG_BLOCK, &raw const set, null_mut());
    }
}

/// Never returns. Its large frame keeps the signal frames of earlier faults above the stack
/// pointer, and intact.
pub(crate) fn idle(how: &str) {
    let unused = MaybeUninit::<[u8; 32 << 10]>::uninit();
    std::hint::black_box(&unused);
    if how == "spin" { spin(0) } else { hang(0) }
}

extern "C" fn unprotect(_: c_int) {
    HANDLED.fetch_add(1, Relaxed);
    unsafe { libc::mprotect(GUARDED.load(Relaxed), PAGE, libc::PROT_WRITE) };
}

/// The thread spends nearly all its time in this handler, as with paging in user space.
extern "C" fn unprotect_slowly(signal: c_int) {
    announce();
    unsafe { libc::usleep(50_000) };
    unprotect(signal);
}

/// A slow crash reporter that leaves the fault to the handler that was installed before it.
extern "C" fn pass_on(signal: c_int) {
    announce();
    unsafe {
        libc::sleep(2);
        libc::signal(signal, hang as *const () as usize);
    }
}

extern "C" fn jump(_: c_int) {
    HANDLED.fetch_add(1, Relaxed);
    unsafe { libc::setcontext(LANDING.load(Relaxed)) };
}

extern "C" fn hang(_: c_int) {
    announce();
    loop {
        unsafe { libc::pause() };
    }
}

extern "C" fn spin(_: c_int) {
    announce();
    loop {
        std::hint::spin_loop();
    }
}

extern "C" fn abort(_: c_int) {
    unsafe { libc::signal(libc::SIGABRT, libc::SIG_DFL) };
    std::process::abort();
}

extern "C" fn exit_as_a_shell(signal: c_int) {
    unsafe { libc::_exit(128 + signal) }
}

extern "C" fn delegate(_: c_int) {
    IS_DELEGATED.store(true, Relaxed);
    loop {
        unsafe { libc::pause() };
    }
}

fn announce() {
    unsafe { libc::write(1, c"staying\n".as_ptr().cast(), 8) };
}
