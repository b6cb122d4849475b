//! A signal interrupts the socket calls of a test with a network only where it does so without a
//! network.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::os::unix::net::UnixDatagram;
use std::ptr::null_mut;

use peer::Net;
use peer::prelude::*;

/// Sends a signal to this thread every 200 µs. Its handler does not have `SA_RESTART`.
struct Timer(libc::timer_t);

impl Timer {
    fn start() -> Self {
        extern "C" fn ignore(_: libc::c_int) {}
        let interval = libc::timespec {
            tv_sec: 0,
            tv_nsec: 200_000,
        };
        let times = libc::itimerspec {
            it_interval: interval,
            it_value: interval,
        };
        // SAFETY: zeroes are valid for these types, and the handler does nothing.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = ignore as *const () as usize;
            assert_eq!(libc::sigaction(libc::SIGALRM, &action, null_mut()), 0);

            let mut event: libc::sigevent = std::mem::zeroed();
            event.sigev_notify = libc::SIGEV_THREAD_ID;
            event.sigev_signo = libc::SIGALRM;
            event.sigev_notify_thread_id = libc::gettid();

            let mut timer = null_mut();
            assert_eq!(
                libc::timer_create(libc::CLOCK_MONOTONIC, &mut event, &mut timer),
                0
            );
            assert_eq!(libc::timer_settime(timer, 0, &times, null_mut()), 0);
            Self(timer)
        }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        // SAFETY: the timer exists.
        unsafe { libc::timer_delete(self.0) };
    }
}

#[peer_test(network)]
async fn calls_that_do_not_block_are_not_interrupted(net: Net) -> peer::Result {
    let _timer = Timer::start();
    for ip in [net.client().ip(), Ipv4Addr::LOCALHOST.into()].repeat(200) {
        let tcp = TcpListener::bind((ip, 0))?;
        let udp = UdpSocket::bind((ip, 0))?;
        tokio::net::TcpStream::connect(tcp.local_addr()?).await?;
        UdpSocket::bind("0.0.0.0:0")?.send_to(b"x", udp.local_addr()?)?;
    }
    Ok(())
}

#[peer_test(network)]
async fn a_call_that_blocks_is_interrupted() -> peer::Result {
    let path = peer::priv_dir()?.join("full");
    let _server = UnixDatagram::bind(&path)?;
    let client = UnixDatagram::unbound()?;
    let _timer = Timer::start();

    // Nothing reads the messages, so a call blocks as soon as the queue is full.
    let error = loop {
        if let Err(error) = client.send_to(b"x", &path) {
            break error;
        }
    };
    assert_eq!(error.kind(), ErrorKind::Interrupted);

    client.set_nonblocking(true)?;
    assert_eq!(
        client.send_to(b"x", &path).unwrap_err().kind(),
        ErrorKind::WouldBlock
    );
    Ok(())
}

peer::main!();
