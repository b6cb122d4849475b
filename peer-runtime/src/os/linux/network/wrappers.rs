//! Takes the place of the C library's functions that give a socket an address. In a process without a network, each
//! only calls the original.

use std::ffi::{c_int, c_uint, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

use libc::{mmsghdr, msghdr, socklen_t};

use super::redirect;

macro_rules! wrap {
    ($name:ident($($argument:ident: $type:ty),*) -> $result:ty, $call:ident, $address:expr) => {
        /// # Safety
        /// That of the C library's function.
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name(fd: c_int, $($argument: $type),*) -> $result {
            type Original = Option<unsafe extern "C" fn(c_int, $($type),*) -> $result>;
            static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
            // SAFETY: the caller passes a valid address or null. `dlsym` returns a function of this type, or null in a
            // static executable.
            unsafe {
                let address: Option<(*mut c_void, socklen_t)> = $address;
                if let Some((address, length)) = address.filter(|(address, _)| !address.is_null())
                    && let Err(errno) =
                        redirect::before_call(fd, std::slice::from_raw_parts(address.cast(), length as usize))
                {
                    *libc::__errno_location() = errno.raw_os_error();
                    return -1;
                }
                if ORIGINAL.load(Ordering::Relaxed).is_null() {
                    let name = concat!(stringify!($name), "\0");
                    ORIGINAL.store(libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()), Ordering::Relaxed);
                }
                match std::mem::transmute::<*mut c_void, Original>(ORIGINAL.load(Ordering::Relaxed)) {
                    Some(original) => original(fd, $($argument),*),
                    None => libc::syscall(libc::$call, fd, $($argument),*) as $result,
                }
            }
        }
    };
}

wrap!(connect(to: *mut c_void, length: socklen_t) -> c_int, SYS_connect, Some((to, length)));
wrap!(bind(to: *mut c_void, length: socklen_t) -> c_int, SYS_bind, Some((to, length)));
wrap!(
    sendto(data: *const c_void, size: usize, flags: c_int, to: *mut c_void, length: socklen_t) -> isize,
    SYS_sendto,
    Some((to, length))
);
wrap!(
    sendmsg(message: *const msghdr, flags: c_int) -> isize,
    SYS_sendmsg,
    message.as_ref().map(|message| (message.msg_name, message.msg_namelen))
);
wrap!(
    sendmmsg(messages: *mut mmsghdr, count: c_uint, flags: c_int) -> c_int,
    SYS_sendmmsg,
    (count > 0).then(|| ((*messages).msg_hdr.msg_name, (*messages).msg_hdr.msg_namelen))
);
