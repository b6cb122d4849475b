//! The functions of the C library that the feature `faults` defines behave as the system calls do.

use std::ffi::{c_int, c_long};
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::os::fd::AsRawFd;
use std::sync::OnceLock;

use libc::{SYS_bind, SYS_connect, SYS_sendmmsg, SYS_sendmsg, SYS_sendto};
use peer::Net;
use peer::prelude::*;

/// An `errno` that no call sets.
const UNTOUCHED: c_int = 4711;

/// A system call, and its arguments behind the descriptor.
type Call = (c_long, [usize; 5]);

/// The result of a call, and `errno` after it.
type Outcome = (c_long, c_int);

fn outcome(call: impl FnOnce() -> c_long) -> Outcome {
    // SAFETY: it is the `errno` of this thread.
    unsafe { *libc::__errno_location() = UNTOUCHED };
    let result = call();
    let errno = io::Error::last_os_error().raw_os_error().unwrap();
    (result, errno)
}

/// Makes the system call directly.
fn raw(fd: c_int, (number, [a, b, c, d, e]): Call) -> Outcome {
    // SAFETY: the kernel checks each pointer.
    outcome(|| unsafe { libc::syscall(number, fd, a, b, c, d, e) })
}

/// Makes the call through the function that has the name of the system call.
#[expect(non_upper_case_globals, reason = "the names of libc")]
fn wrapped(fd: c_int, (number, [a, b, c, d, e]): Call) -> Outcome {
    // SAFETY: the C library passes each pointer to the kernel, which checks it.
    outcome(|| unsafe {
        match number {
            SYS_connect => libc::connect(fd, a as _, b as _).into(),
            SYS_bind => libc::bind(fd, a as _, b as _).into(),
            SYS_sendto => libc::sendto(fd, a as _, b, c as _, d as _, e as _) as _,
            SYS_sendmsg => libc::sendmsg(fd, a as _, b as _) as _,
            _ => libc::sendmmsg(fd, a as _, b as _, c as _).into(),
        }
    })
}

/// Copies the first `size` bytes of a value before a page that cannot be read. Returns their
/// address.
fn before_guard_page<T>(value: &T, size: usize) -> usize {
    assert!(size <= size_of::<T>());
    // SAFETY: the mapping is new, and the bytes fit into its first page.
    unsafe {
        let page = libc::sysconf(libc::_SC_PAGESIZE) as usize;
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        let start = libc::mmap(
            std::ptr::null_mut(),
            2 * page,
            libc::PROT_READ | libc::PROT_WRITE,
            flags,
            -1,
            0,
        );
        assert_eq!(libc::mprotect(start.add(page), page, libc::PROT_NONE), 0);
        start
            .add(page - size)
            .copy_from(std::ptr::from_ref(value).cast(), size);
        start.add(page - size) as usize
    }
}

fn address(ip: Ipv4Addr) -> libc::sockaddr_in {
    static RECEIVER: OnceLock<UdpSocket> = OnceLock::new();
    let sin_port = RECEIVER
        .get_or_init(loopback_socket)
        .local_addr()
        .unwrap()
        .port()
        .to_be();
    let sin_addr = libc::in_addr {
        s_addr: u32::from(ip).to_be(),
    };
    libc::sockaddr_in {
        sin_family: libc::AF_INET as _,
        sin_port,
        sin_addr,
        sin_zero: [0; 8],
    }
}

/// A pointer to a valid socket address, behind which nothing can be read.
fn whole_address(ip: Ipv4Addr) -> usize {
    before_guard_page(&address(ip), 16)
}

/// An empty message.
fn message(to: usize, length: usize) -> libc::mmsghdr {
    // SAFETY: it has only numbers and pointers.
    let mut message: libc::mmsghdr = unsafe { std::mem::zeroed() };
    message.msg_hdr.msg_name = to as _;
    message.msg_hdr.msg_namelen = length as _;
    message
}

/// Each function with this address.
fn calls(to: usize, length: usize) -> [Call; 5] {
    let message = before_guard_page(&message(to, length), size_of::<libc::mmsghdr>());
    [
        (SYS_connect, [to, length, 0, 0, 0]),
        (SYS_bind, [to, length, 0, 0, 0]),
        (SYS_sendto, [0, 0, 0, to, length]),
        (SYS_sendmsg, [message, 0, 0, 0, 0]),
        (SYS_sendmmsg, [message, 1, 0, 0, 0]),
    ]
}

/// Calls that send nothing, with the kernel's answers.
fn invalid_calls(ip: Ipv4Addr) -> Vec<(Call, Outcome)> {
    let [whole, part, none] = [16, 8, 0].map(|size| before_guard_page(&address(ip), size));
    let mut all = Vec::new();
    for to in [0, 1, 8, none, part, usize::MAX - 3, usize::MAX] {
        all.extend(calls(to, 16));
    }
    for length in [
        0,
        1,
        8,
        15,
        17,
        128,
        129,
        i32::MAX as usize,
        u32::MAX as usize,
    ] {
        all.extend(calls(whole, length));
    }
    let message = message(whole, 16);
    for at in [
        0,
        1,
        8,
        usize::MAX,
        before_guard_page(&message, 0),
        before_guard_page(&message, 12),
        before_guard_page(&message, 40),
    ] {
        all.extend([
            (SYS_sendmsg, [at, 0, 0, 0, 0]),
            (SYS_sendmmsg, [at, 1, 0, 0, 0]),
        ]);
        all.push((SYS_sendmmsg, [at, u32::MAX as usize, 0, 0, 0]));
    }
    all.extend(
        [0, before_guard_page(&message, size_of_val(&message))]
            .map(|at| (SYS_sendmmsg, [at, 0, 0, 0, 0])),
    );
    all.into_iter()
        .map(|call| (call, raw(loopback_socket().as_raw_fd(), call)))
        .collect()
}

/// A network refuses this socket, so a call fails in another way if it is taken for valid.
fn loopback_socket() -> UdpSocket {
    UdpSocket::bind("127.0.0.1:0").unwrap()
}

fn assert_errors_of_kernel(ip: Ipv4Addr) {
    for (call, expected) in invalid_calls(ip) {
        assert_eq!(
            wrapped(loopback_socket().as_raw_fd(), call),
            expected,
            "{call:x?}"
        );
    }
    let file = std::fs::File::open("/dev/null").unwrap();
    for call in calls(whole_address(ip), 16) {
        for fd in [-1, c_int::MAX, file.as_raw_fd()] {
            assert_eq!(wrapped(fd, call), raw(fd, call), "{call:x?}");
        }
    }
}

/// Calls each function but `bind` with a valid address.
fn assert_valid_calls_succeed(ip: Ipv4Addr) {
    for call in calls(whole_address(ip), 16)
        .into_iter()
        .filter(|(number, _)| *number != SYS_bind)
    {
        let socket = UdpSocket::bind("0.0.0.0:0").unwrap();
        // `sendmmsg` returns the number of messages. The others return 0, since the message is
        // empty.
        let (number, _) = call;
        let result = if number == SYS_sendmmsg { 1 } else { 0 };
        assert_eq!(
            wrapped(socket.as_raw_fd(), call),
            (result, UNTOUCHED),
            "{call:x?}"
        );
    }
}

#[remote]
fn compare_without_a_network() {
    assert_errors_of_kernel(Ipv4Addr::LOCALHOST);
    assert_valid_calls_succeed(Ipv4Addr::LOCALHOST);
}

#[peer_test(nodes = 1)]
async fn a_process_without_a_network_gets_the_errors_of_the_kernel(nodes: Nodes) -> peer::Result {
    Ok(nodes[0].call(compare_without_a_network, ()).await?)
}

/// A node has no seccomp filter, so its system calls show what the kernel answers.
#[remote]
async fn compare_with_a_network() -> peer::Result {
    let net = Net::create().await?;
    let std::net::IpAddr::V4(ip) = net.client().ip() else {
        unreachable!()
    };
    for ip in [Ipv4Addr::LOCALHOST, ip] {
        assert_errors_of_kernel(ip);
        assert_valid_calls_succeed(ip);
    }
    // SAFETY: the child makes only calls that are async-signal-safe.
    let status = unsafe {
        let socket = loopback_socket();
        let [connect, ..] = calls(whole_address(Ipv4Addr::LOCALHOST), 16);
        let mut status = 0;
        match libc::fork() {
            0 => libc::_exit((wrapped(socket.as_raw_fd(), connect) != (0, UNTOUCHED)).into()),
            child => assert_eq!(libc::waitpid(child, &raw mut status, 0), child),
        }
        status
    };
    assert_eq!(status, 0);
    Ok(())
}

#[remote]
fn answers_of_the_kernel(ip: Ipv4Addr) -> Vec<Outcome> {
    invalid_calls(ip)
        .into_iter()
        .map(|(_, outcome)| outcome)
        .collect()
}

#[peer_test(network)]
async fn a_process_with_a_network_gets_the_errors_of_the_kernel() -> peer::Result {
    Ok(ct_peer!({ network: None })
        .await?
        .call(compare_with_a_network, ())
        .await?)
}

#[peer_test(network)]
async fn a_thread_with_the_filter_gets_the_errors_of_the_kernel(net: Net) -> peer::Result {
    let std::net::IpAddr::V4(ip) = net.client().ip() else {
        unreachable!()
    };
    let expected = ct_peer!({ network: None })
        .await?
        .call(answers_of_the_kernel, (ip,))
        .await?;
    for ((call, filtered), expected) in invalid_calls(ip).into_iter().zip(expected) {
        assert_eq!(filtered, expected, "{call:x?}");
    }
    assert_errors_of_kernel(ip);
    assert_valid_calls_succeed(ip);
    Ok(())
}

/// Binds a socket in a forked child, and returns `errno`.
fn bind_after_fork(ip: Ipv4Addr) -> c_int {
    let [_, bind, ..] = calls(whole_address(ip), 16);
    let mut status = 0;
    // SAFETY: the child makes only calls that are async-signal-safe.
    unsafe {
        match libc::fork() {
            0 => libc::_exit(
                wrapped(libc::socket(libc::AF_INET, libc::SOCK_DGRAM, 0), bind).1 % UNTOUCHED,
            ),
            child => assert_eq!(libc::waitpid(child, &raw mut status, 0), child),
        }
    }
    libc::WEXITSTATUS(status)
}

#[peer_test(flavor = "multi_thread")]
async fn a_forked_child_joins_the_network_or_is_refused() -> peer::Result {
    let std::net::IpAddr::V4(ip) = Net::create().await?.client().ip() else {
        unreachable!()
    };
    assert_eq!(bind_after_fork(ip), 0);

    let on_a_worker = tokio::spawn(async move { bind_after_fork(ip) }).await?;
    assert_eq!(on_a_worker, libc::ENETUNREACH, "a worker has no filter");
    Ok(())
}

static EARLY: OnceLock<[Outcome; 2]> = OnceLock::new();

/// Runs before all constructors of `peer`.
#[used]
#[unsafe(link_section = ".init_array.00001")]
static CALL_EARLY: extern "C" fn() = {
    extern "C" fn call() {
        let valid = calls(whole_address(Ipv4Addr::LOCALHOST), 16)[0];
        EARLY.get_or_init(|| {
            [valid, calls(8, 16)[0]].map(|call| wrapped(loopback_socket().as_raw_fd(), call))
        });
    }
    call
};

#[peer_test]
async fn a_constructor_can_call_them() {
    assert_eq!(EARLY.get(), Some(&[(0, UNTOUCHED), (-1, libc::EFAULT)]));
}

peer::main!();
