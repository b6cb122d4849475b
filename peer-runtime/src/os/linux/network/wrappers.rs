//! Overrides the C library functions that pass an address to a socket.
//!
//! Until the process has a test network, each wrapper only calls the original function. Afterwards, it first reads the
//! address. For an address outside the test networks, a wrapper neither allocates nor takes a lock, so it stays safe in
//! a signal handler and after `fork`.

use std::ffi::{c_int, c_long, c_uint, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

use libc::{mmsghdr, msghdr, sockaddr, socklen_t};

use super::{destination, redirect};

macro_rules! wrap {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty = $call:ident;)*) => {
        /// The C library's functions. Each is null in a static executable, and until [`find_originals`] has run.
        struct Originals {
            $($name: AtomicPtr<c_void>,)*
        }

        static ORIGINALS: Originals = Originals { $($name: AtomicPtr::new(std::ptr::null_mut()),)* };

        extern "C" fn find_originals() {$(
            // SAFETY: the name is a C string.
            let original = unsafe { libc::dlsym(libc::RTLD_NEXT, concat!(stringify!($name), "\0").as_ptr().cast()) };
            ORIGINALS.$name.store(original, Ordering::Relaxed);
        )*}

        $(
            /// # Safety
            /// The requirements are the same as for the C library function of this name.
            #[unsafe(no_mangle)]
            unsafe extern "C" fn $name(fd: c_int, $($argument: $type),*) -> $result {
                type Original = Option<unsafe extern "C" fn(c_int, $($type),*) -> $result>;
                // SAFETY: the arguments are those of this call, and `dlsym` has returned a function of this type.
                unsafe {
                    if redirect::is_active() && !prepare(libc::$call, &[fd as u64, $($argument as u64),*]) {
                        return -1;
                    }
                    match std::mem::transmute::<*mut c_void, Original>(ORIGINALS.$name.load(Ordering::Relaxed)) {
                        Some(original) => original(fd, $($argument),*),
                        None => libc::syscall(libc::$call, fd, $($argument),*) as $result,
                    }
                }
            }
        )*
    };
}

wrap! {
    connect(to: *const sockaddr, length: socklen_t) -> c_int = SYS_connect;
    bind(to: *const sockaddr, length: socklen_t) -> c_int = SYS_bind;
    sendto(data: *const c_void, size: usize, flags: c_int, to: *const sockaddr, length: socklen_t) -> isize = SYS_sendto;
    sendmsg(message: *const msghdr, flags: c_int) -> isize = SYS_sendmsg;
    sendmmsg(messages: *mut mmsghdr, count: c_uint, flags: c_int) -> c_int = SYS_sendmmsg;
}

/// An ELF constructor that looks up the original functions. It must run before the `before_main` hook, because in a
/// node that hook never returns.
#[used]
#[unsafe(link_section = ".init_array.00199")]
static FIND_ORIGINALS: extern "C" fn() = find_originals;

/// Moves the socket of a system call into a test network, if the address argument belongs to such a network. Returns
/// whether the system call may proceed, and sets `errno` if not.
///
/// # Safety
/// No other thread may unmap or write what the arguments point to.
unsafe fn prepare(call: c_long, given: &[u64]) -> bool {
    let args = std::array::from_fn(|at| given.get(at).copied().unwrap_or(0));
    // SAFETY: `errno` belongs to this thread. The caller guarantees that the memory behind the arguments stays mapped
    // and unchanged.
    unsafe {
        let (errno, read) = (libc::__errno_location(), |at, bytes: &mut [u8]| destination::read_own(at, bytes));
        let before = *errno;
        let moved = destination::of(call, args, read).map_or(Ok(()), |ip| redirect::before_call(args[0] as c_int, ip));
        *errno = moved.map_or_else(|error| error.raw_os_error(), |()| before);
        moved.is_ok()
    }
}
