//! A Rust process that dies when its test says so. The test executable and the example `victim`
//! share this file.
#![allow(unsafe_code, reason = "a crash handler is a signal handler")]

use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicI32, Ordering};

static TEST: AtomicI32 = AtomicI32::new(-1);

/// Connects to the test, sends its process id, and dies in the way that the answer names.
#[expect(clippy::disallowed_methods, reason = "it is one way to die")]
pub(crate) fn await_death(port: u16) {
    let mut test = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    test.write_all(format!("{}\n", std::process::id()).as_bytes())
        .unwrap();
    TEST.store(test.as_raw_fd(), Ordering::Relaxed);
    let mut way = [0];
    match test.read_exact(&mut way).map(|()| way[0]) {
        Ok(b'x') => std::process::exit(3),
        Ok(b'a') => std::process::abort(),
        Ok(b's') => fault(),
        Ok(b'h') => {
            // SAFETY: the handler makes only calls that a handler may make.
            unsafe { libc::signal(libc::SIGSEGV, report_slowly as *const () as usize) };
            fault();
        }
        Ok(b'p') => {
            let _server = EndsSlowly(test);
            panic!("no quorum");
        }
        _ => {}
    }
}

/// Tells the test that its thread unwinds, and takes its time.
struct EndsSlowly(TcpStream);

impl Drop for EndsSlowly {
    fn drop(&mut self) {
        self.0.write_all(b"p").unwrap();
        std::thread::park_timeout(std::time::Duration::from_millis(200));
    }
}

fn fault() {
    // SAFETY: no memory is mapped there, so this only faults.
    unsafe { std::ptr::without_provenance_mut::<u8>(8).write_volatile(1) };
}

/// Tells the test that it runs, takes its time, and lets the fault end the process.
extern "C" fn report_slowly(signal: i32) {
    // SAFETY: a handler may make these calls.
    unsafe {
        libc::write(TEST.load(Ordering::Relaxed), b"h".as_ptr().cast(), 1);
        libc::poll(std::ptr::null_mut(), 0, 200);
        libc::signal(signal, libc::SIG_DFL);
    }
}
