//! Overrides the C library functions that pass an address to a socket.
//!
//! Until the process has a test network, each wrapper only calls the original function. Afterwards,
//! it first reads the address. For an address outside the test networks, a wrapper neither
//! allocates nor takes a lock, so it stays safe in a signal handler and after `fork`.

use std::ffi::{CStr, c_int, c_long, c_uint, c_void};
use std::os::fd::BorrowedFd;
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

macro_rules! wrap {
    ($($name:ident($($argument:ident: $type:ty),*) -> $result:ty = $call:ident;)*) => {
        struct Originals {
            $($name: Original,)*
        }

        static ORIGINALS: OnceLock<Originals> = OnceLock::new();

        extern "C" fn find_originals() {
            ORIGINALS.get_or_init(|| Originals { $($name: Original::find(concat!(stringify!($name), "\0")),)* });
        }

        $(
            weak_symbol!($name, "x86_64", "jmp");
            weak_symbol!($name, "aarch64", "b");

            /// # Safety
            /// The requirements are the same as for the C library function of this name.
            #[cfg_attr(any(sanitized, not(any(target_arch = "x86_64", target_arch = "aarch64"))), unsafe(no_mangle))]
            unsafe extern "C" fn $name(fd: c_int, $($argument: $type),*) -> $result {
                type Function = Option<unsafe extern "C" fn(c_int, $($type),*) -> $result>;
                let original = ORIGINALS.get().map(|it| it.$name).unwrap_or_default();
                // SAFETY: the arguments are those of this call, and `dlsym` has returned a function
                // of this type.
                unsafe {
                    let function = std::mem::transmute::<usize, Function>(original.address);
                    match (prepare(libc::$call, &[fd as u64, $($argument as u64),*]), function) {
                        (Err(_), _) => -1,
                        (Ok(Some(exempt)), _) if !original.is_preloaded => {
                            libc::syscall(libc::$call, exempt, $($argument),*) as $result
                        }
                        (Ok(_), Some(function)) => function(fd, $($argument),*),
                        (Ok(_), None) => libc::syscall(libc::$call, fd, $($argument),*) as $result,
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

/// An ELF constructor that looks up the original functions. It must run before the `before_main`
/// hook, because in a node that hook never returns.
#[used]
#[unsafe(link_section = ".init_array.00199")]
static FIND_ORIGINALS: extern "C" fn() = find_originals;

/// The function that a wrapper overrides.
#[derive(Clone, Copy, Default)]
struct Original {
    /// 0 in a static executable.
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
        // SAFETY: both names are C strings. With `RTLD_NOLOAD`, `dlopen` only finds a library that
        // is already loaded.
        unsafe {
            let address = libc::dlsym(libc::RTLD_NEXT, name);
            let c_library =
                || libc::dlopen(c"libc.so.6".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
            let is_preloaded = !address.is_null() && address != libc::dlsym(c_library(), name);
            Self {
                address: address as usize,
                is_preloaded,
            }
        }
    }
}

/// Moves the socket of a system call into a test network, if the address argument belongs to such a
/// network. Returns the descriptor argument that [exempts](filter::exempt) the call from the
/// filter, if it needs one. Changes `errno` only if it fails.
///
/// # Safety
/// No other thread may unmap or write what the arguments point to.
unsafe fn prepare(call: c_long, given: &[u64]) -> Result<Option<usize>, Errno> {
    let Some(owner) = redirect::owner() else {
        return Ok(None);
    };
    let (fd, args) = (
        given[0] as c_int,
        std::array::from_fn(|at| given.get(at).copied().unwrap_or(0)),
    );
    // SAFETY: `errno` belongs to this thread. The caller guarantees that the memory behind the
    // arguments stays mapped and unchanged. The descriptor stays open, because its owner is in a
    // call that uses it.
    unsafe {
        let (errno, read) = (libc::__errno_location(), |at, bytes: &mut [u8]| {
            destination::read_own(at, bytes)
        });
        let (before, socket) = (*errno, (fd >= 0).then(|| BorrowedFd::borrow_raw(fd)));
        let found =
            destination::find(call, args, read, Route::to).zip(socket.as_ref().map(SockRef::from));
        let prepared = match found.filter(|(route, socket)| !route.has(socket)) {
            None => Ok(filter::exempt(fd)),
            Some((route, socket)) if owner == std::process::id() => route
                .take_own(&socket)
                .map(|()| filter::exempt(fd))
                .map_err(|error| redirect::errno(&error)),
            // This is a forked child. Only the filter can move its socket.
            Some(_) if filter::is_installed() => Ok(None),
            Some(_) => Err(Errno::NETUNREACH),
        };
        *errno = prepared.map_or_else(Errno::raw_os_error, |_| before);
        prepared
    }
}
