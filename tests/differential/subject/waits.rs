//! System calls that wait while signals arrive.

use std::io::{self, Read, Write};
use std::mem::zeroed;
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::ptr::null_mut;
use std::thread::{Scope, sleep};
use std::time::{Duration, Instant};

use libc::c_int;

const TIMEOUT: Duration = Duration::from_millis(300);
/// The time-out of a call that a handled signal ends. A slow machine has this long to deliver the
/// signal.
const LONG_TIMEOUT: Duration = Duration::from_secs(8);
/// Between two signals: far less than the time-out.
const GAP: Duration = Duration::from_millis(20);
/// How many signals a sender sends. They last thirty times as long as the time-out.
const SIGNALS: u32 = 450;

/// Makes a call that times out, and prints how it has ended.
pub(crate) fn wait(call: &str, noise: &str) {
    let timeout = if noise == "handled" {
        LONG_TIMEOUT
    } else {
        TIMEOUT
    };
    let mut call_it = prepare(call, timeout);
    let senders = make_noise(noise);
    let start = Instant::now();
    let result = call_it();
    let outcome = if result < 0 {
        format!("{:?}", io::Error::last_os_error().raw_os_error())
    } else {
        result.to_string()
    };
    // The kernel counts the time-out of a socket in ticks of up to 10 ms.
    let is_early = start.elapsed() < timeout - Duration::from_millis(10);
    let has_outlasted =
        senders.iter().filter(|sender| !stop(**sender)).count() == senders.len().max(1);
    println!(
        "{call} with {noise}: {outcome}, early: {is_early}, outlasted the signals: {has_outlasted}"
    );
}

/// Transfers more than a socket holds in one call, while ignored signals arrive.
pub(crate) fn transfer(call: &str) {
    let data: Vec<u8> = (0..1_u32 << 18).flat_map(u32::to_le_bytes).collect();
    let (near, mut far) = UnixStream::pair().unwrap();
    let (mut received, senders) = (vec![0; data.len()], make_noise("winch"));
    let count = std::thread::scope(|scope| {
        if call == "recv" {
            spawn_masked(scope, || {
                data.chunks(1 << 17)
                    .try_for_each(|part| (sleep(GAP), far.write_all(part)).1)
            });
            let count = unsafe {
                libc::recv(
                    near.as_raw_fd(),
                    received.as_mut_ptr().cast(),
                    data.len(),
                    libc::MSG_WAITALL,
                )
            };
            drop(near);
            return count;
        }
        spawn_masked(scope, || {
            received
                .chunks_mut(1 << 17)
                .try_for_each(|part| (sleep(GAP), far.read_exact(part)).1)
        });
        let (fd, bytes) = (near.as_raw_fd(), data.as_ptr().cast());
        let count = unsafe {
            if call == "send" {
                libc::send(fd, bytes, data.len(), 0)
            } else {
                libc::write(fd, bytes, data.len())
            }
        };
        drop(near);
        count
    });
    senders.into_iter().for_each(|sender| _ = stop(sender));
    println!("{call}: {count} bytes, intact: {}", received == data);
}

/// Starts a thread that blocks all signals. Otherwise it could, as it starts, take a signal that
/// has already woken the main thread. The main thread would then return early without a stop, which
/// the tracer cannot see.
fn spawn_masked<'a>(scope: &'a Scope<'a, '_>, run: impl FnOnce() -> io::Result<()> + Send + 'a) {
    unsafe {
        let (mut all, mut before) = (zeroed(), zeroed());
        libc::sigfillset(&raw mut all);
        libc::pthread_sigmask(libc::SIG_BLOCK, &raw const all, &raw mut before);
        scope.spawn(run);
        libc::pthread_sigmask(libc::SIG_SETMASK, &raw const before, null_mut());
    }
}

fn prepare(call: &str, timeout: Duration) -> Box<dyn FnMut() -> isize> {
    let time = libc::timespec {
        tv_sec: timeout.as_secs() as _,
        tv_nsec: timeout.subsec_nanos().into(),
    };
    let millis = timeout.as_millis() as c_int;
    let pair = UnixStream::pair().unwrap();
    let fd = pair.0.as_raw_fd();
    pair.0.set_read_timeout(Some(timeout)).unwrap();
    std::mem::forget(pair);
    unsafe {
        match call {
            "read" => Box::new(move || libc::read(fd, [0_u8].as_mut_ptr().cast(), 1)),
            "recv" => Box::new(move || libc::recv(fd, [0_u8].as_mut_ptr().cast(), 1, 0)),
            "send" => {
                while libc::send(fd, [0_u8; 1024].as_ptr().cast(), 1024, libc::MSG_DONTWAIT) > 0 {}
                set_timeout(fd, libc::SO_SNDTIMEO, timeout);
                Box::new(move || libc::send(fd, [0_u8; 1024].as_ptr().cast(), 1024, 0))
            }
            "accept" => {
                let listener = TcpListener::bind("127.0.0.1:0").unwrap();
                set_timeout(listener.as_raw_fd(), libc::SO_RCVTIMEO, timeout);
                Box::new(move || {
                    libc::accept(listener.as_raw_fd(), null_mut(), null_mut()) as isize
                })
            }
            "connect" => {
                // A listener whose queue is full does not answer.
                let listener = TcpListener::bind("127.0.0.1:0").unwrap();
                libc::listen(listener.as_raw_fd(), 0);
                let first = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
                libc::poll(
                    &mut libc::pollfd {
                        fd: listener.as_raw_fd(),
                        events: libc::POLLIN,
                        revents: 0,
                    },
                    1,
                    -1,
                );
                let (mut address, mut size) = (
                    zeroed::<libc::sockaddr>(),
                    size_of::<libc::sockaddr>() as u32,
                );
                libc::getsockname(listener.as_raw_fd(), &raw mut address, &raw mut size);
                std::mem::forget((listener, first));
                let fd = libc::socket(libc::AF_INET, libc::SOCK_STREAM, 0);
                set_timeout(fd, libc::SO_SNDTIMEO, timeout);
                Box::new(move || libc::connect(fd, &raw const address, size) as isize)
            }
            "epoll_wait" => Box::new(move || {
                libc::epoll_wait(libc::epoll_create1(0), &mut zeroed(), 1, millis) as isize
            }),
            "epoll_pwait" => Box::new(move || {
                libc::epoll_pwait(libc::epoll_create1(0), &mut zeroed(), 1, millis, &zeroed())
                    as isize
            }),
            "sigtimedwait" => Box::new(move || {
                libc::sigtimedwait(&zeroed(), null_mut(), &raw const time) as isize
            }),
            "poll" => Box::new(move || libc::poll(null_mut(), 0, millis) as isize),
            "nanosleep" => Box::new(move || libc::nanosleep(&raw const time, null_mut()) as isize),
            _ => panic!("unknown call {call}"),
        }
    }
}

fn set_timeout(fd: c_int, option: c_int, timeout: Duration) {
    let time = libc::timeval {
        tv_sec: timeout.as_secs() as _,
        tv_usec: timeout.subsec_micros().into(),
    };
    unsafe {
        libc::setsockopt(
            fd,
            libc::SOL_SOCKET,
            option,
            (&raw const time).cast(),
            size_of_val(&time) as u32,
        )
    };
}

/// Starts the processes that cause signals.
fn make_noise(noise: &str) -> Vec<c_int> {
    extern "C" fn nothing(_: c_int) {}
    let pid = std::process::id().cast_signed();
    let send = |signals: &'static [c_int]| {
        vec![fork(move || {
            for signal in signals.iter().cycle().take(SIGNALS as usize) {
                sleep(GAP);
                unsafe { libc::kill(pid, *signal) };
            }
        })]
    };
    unsafe { libc::signal(libc::SIGHUP, libc::SIG_IGN) };
    match noise {
        "children" => (1..=20)
            .map(|number| fork(move || sleep(GAP * number * number)))
            .collect(),
        "hup" => send(&[libc::SIGHUP]),
        "winch" => send(&[libc::SIGWINCH]),
        "others" => send(&[libc::SIGURG, libc::SIGPIPE, libc::SIGCONT, libc::SIGCHLD]),

        "handled" => {
            unsafe { libc::signal(libc::SIGUSR1, nothing as *const () as usize) };
            send(&[libc::SIGHUP, libc::SIGUSR1])
        }
        "test" => {
            println!("waiting");
            Vec::new()
        }
        _ => panic!("unknown noise {noise}"),
    }
}

fn fork(run: impl FnOnce()) -> c_int {
    let pid = unsafe { libc::fork() };
    if pid == 0 {
        run();
        unsafe { libc::_exit(0) }
    }
    pid
}

/// Ends a child. Returns whether it was still running.
fn stop(pid: c_int) -> bool {
    let mut status = 0;
    unsafe {
        libc::kill(pid, libc::SIGKILL);
        while libc::waitpid(pid, &raw mut status, 0) == -1 {}
    }
    libc::WIFSIGNALED(status)
}
