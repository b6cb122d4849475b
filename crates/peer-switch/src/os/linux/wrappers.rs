//! Overrides the C library functions that pass an address to a socket.
//!
//! Until the process has a test network, each wrapper only calls the original function. Afterwards,
//! it first reads the address. For an address outside the test networks, a wrapper neither
//! allocates nor takes a lock, so it stays safe in a signal handler and after `fork`.
//!
//! If the address belongs to a test network, the wrapper moves the socket there. On a thread with a
//! seccomp filter, a wrapper makes the system call itself, whatever the address, because the C
//! library could not pass the tag that exempts the call from our filter. It still calls the
//! original function if that belongs to a preloaded library, or if the filter must move the socket
//! of a forked child.

use std::ffi::{CStr, c_int, c_long, c_uint, c_void};
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::sync::OnceLock;

use libc::{mmsghdr, msghdr, sockaddr, socklen_t};
use rustix::io::Errno;
use socket2::SockRef;

use super::redirect::{self, Route};
use super::{destination, filter};

/// Defines a weak symbol that jumps to the function of the same name, so that an executable's own
/// definition takes precedence. Stable Rust has no attribute for this. A build with a sanitizer
/// keeps strong symbols, because the sanitizer's own weak symbols would otherwise replace the
/// wrappers.
macro_rules! weak_symbol {
    ($name:ident, $architecture:literal, $jump:literal) => {
        #[cfg(all(target_arch = $architecture, not(sanitized)))]
        std::arch::global_asm!(
            ".pushsection .text",
            ".balign 4",
            concat!(".weak ", stringify!($name)),
            concat!(".type ", stringify!($name), ", %function"),
            concat!(stringify!($name), ": ", $jump, " {}"),
            concat!(".size ", stringify!($name), ", . - ", stringify!($name)),
            ".popsection",
            sym $name,
        );
    };
}

/// Defines a wrapper for each of the given functions, and the table of their originals. The first
/// parameter of each function is its socket, and is not listed.
macro_rules! define_wrappers {
    ($(
        fn $name:ident($($argument:ident: $type:ty),* $(,)?) -> $result:ty = $call:ident;
    )*) => {
        struct Originals {
            $($name: Original,)*
        }

        static ORIGINALS: OnceLock<Originals> = OnceLock::new();

        extern "C" fn find_originals() {
            ORIGINALS.get_or_init(|| Originals {
                $($name: Original::find(concat!(stringify!($name), "\0")),)*
            });
        }

        $(
            weak_symbol!($name, "x86_64", "jmp");
            weak_symbol!($name, "aarch64", "b");

            /// # Safety
            /// The requirements are the same as for the C library function of this name.
            #[cfg_attr(
                any(sanitized, not(any(target_arch = "x86_64", target_arch = "aarch64"))),
                unsafe(no_mangle)
            )]
            unsafe extern "C" fn $name(fd: c_int, $($argument: $type),*) -> $result {
                type Function = Option<unsafe extern "C" fn(c_int, $($type),*) -> $result>;

                // The table is still empty if an earlier ELF constructor makes this call.
                let original = ORIGINALS.get().map(|table| table.$name).unwrap_or_default();
                // SAFETY: the address is 0, or `dlsym` has returned it for a function of this type.
                let function = unsafe { std::mem::transmute::<usize, Function>(original.address) };

                let arguments = [fd as u64, $($argument as u64),*];
                // SAFETY: these are the arguments of this call, which the caller keeps valid.
                let Ok(exempt_fd) = (unsafe { prepare_call(libc::$call, &arguments) }) else {
                    return -1;
                };

                // SAFETY: each branch passes on the arguments of this call.
                unsafe {
                    match (exempt_fd, function) {
                        (Some(exempt_fd), _) if !original.is_preloaded => {
                            libc::syscall(libc::$call, exempt_fd, $($argument),*) as $result
                        }
                        (_, Some(function)) => function(fd, $($argument),*),
                        (_, None) => libc::syscall(libc::$call, fd, $($argument),*) as $result,
                    }
                }
            }
        )*
    };
}

define_wrappers! {
    fn connect(to: *const sockaddr, length: socklen_t) -> c_int = SYS_connect;
    fn bind(to: *const sockaddr, length: socklen_t) -> c_int = SYS_bind;
    fn sendto(
        data: *const c_void,
        size: usize,
        flags: c_int,
        to: *const sockaddr,
        length: socklen_t,
    ) -> isize = SYS_sendto;
    fn sendmsg(message: *const msghdr, flags: c_int) -> isize = SYS_sendmsg;
    fn sendmmsg(messages: *mut mmsghdr, count: c_uint, flags: c_int) -> c_int = SYS_sendmmsg;
}

/// An ELF constructor that looks up the original functions. It must run before the `before_main`
/// hook, because in a node that hook never returns.
#[used]
#[unsafe(link_section = ".init_array.00199")]
static FIND_ORIGINALS: extern "C" fn() = find_originals;

/// The function that a wrapper overrides.
#[derive(Clone, Copy, Default)]
struct Original {
    /// The address of the function. It is 0 in a static executable.
    address: usize,
    /// Whether the function belongs to another library than the C library. A system call cannot
    /// stand in for it then.
    is_preloaded: bool,
}

impl Original {
    /// Looks up a name that ends with NUL.
    fn find(name: &str) -> Self {
        let name = CStr::from_bytes_with_nul(name.as_bytes())
            .unwrap_or_default()
            .as_ptr();

        // SAFETY: `name` is a C string.
        let address = unsafe { libc::dlsym(libc::RTLD_NEXT, name) };
        if address.is_null() {
            return Self::default();
        }

        // SAFETY: both names are C strings. With `RTLD_NOLOAD`, `dlopen` only finds a library that
        // is already loaded.
        let address_in_c_library = unsafe {
            let c_library =
                libc::dlopen(c"libc.so.6".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
            libc::dlsym(c_library, name)
        };
        Self {
            address: address as usize,
            is_preloaded: address != address_in_c_library,
        }
    }
}

/// Moves the socket of a system call into a test network, if the address argument belongs to such a
/// network. Returns the descriptor argument that [exempts](filter::exempt_descriptor) the call from
/// the filter, if it needs one. Changes `errno` only if it fails.
///
/// # Safety
/// No other thread may unmap or write what the arguments point to, or close the socket.
unsafe fn prepare_call(call: c_long, arguments: &[u64]) -> Result<Option<usize>, Errno> {
    let Some(owner_pid) = redirect::owner_pid() else {
        return Ok(None);
    };
    // SAFETY: `errno` belongs to this thread.
    let saved_errno = unsafe { *libc::__errno_location() };

    let mut args = [0; 6];
    args[..arguments.len()].copy_from_slice(arguments);
    let read = |pointer, bytes: &mut [u8]| {
        // SAFETY: the caller guarantees that the memory behind the arguments stays mapped and
        // unchanged.
        unsafe { destination::read_own_memory(pointer, bytes) }
    };
    let route = destination::find(call, args, read, Route::to);

    let fd = args[0] as RawFd;
    let result = match route {
        Some(route) if fd >= 0 => {
            // SAFETY: the descriptor stays open, because its owner is in a call that uses it.
            let socket = unsafe { BorrowedFd::borrow_raw(fd) };
            prepare_socket(socket, &route, owner_pid)
        }
        _ => Ok(filter::exempt_descriptor(fd)),
    };

    let errno = match result {
        Ok(_) => saved_errno,
        Err(errno) => errno.raw_os_error(),
    };
    // SAFETY: `errno` belongs to this thread.
    unsafe { *libc::__errno_location() = errno };
    result
}

/// Does the work of [`prepare_call`] for a call that addresses the test network of `route`.
fn prepare_socket(
    fd: BorrowedFd<'_>,
    route: &Route,
    owner_pid: u32,
) -> Result<Option<usize>, Errno> {
    let socket = SockRef::from(&fd);

    if !route.contains(&socket) {
        let is_forked_child = std::process::id() != owner_pid;
        if is_forked_child {
            // Only the filter can move the socket of a child, so this call must not be exempt.
            return if filter::is_installed() {
                Ok(None)
            } else {
                Err(Errno::NETUNREACH)
            };
        }

        route
            .move_own_socket(&socket)
            .map_err(|error| redirect::errno_of_failed_move(&error))?;
    }
    Ok(filter::exempt_descriptor(fd.as_raw_fd()))
}
