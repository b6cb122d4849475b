//! A test crate can define a function of the C library that the feature `faults` also defines.

use std::ffi::c_int;
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use peer::prelude::*;

static CALLS: AtomicUsize = AtomicUsize::new(0);

#[unsafe(no_mangle)]
extern "C" fn connect(fd: c_int, to: *const libc::sockaddr, length: libc::socklen_t) -> c_int {
    CALLS.fetch_add(1, Relaxed);
    // SAFETY: the kernel checks the pointer.
    unsafe { libc::syscall(libc::SYS_connect, fd, to, length) as c_int }
}

#[peer_test(network)]
async fn the_own_function_runs_and_reaches_the_network(net: peer::Net) -> peer::Result {
    let server = TcpListener::bind(net.client().addr(0))?;
    let before = CALLS.load(Relaxed);
    TcpStream::connect(server.local_addr()?)?;
    assert!(CALLS.load(Relaxed) > before);
    Ok(())
}

peer::main!();
