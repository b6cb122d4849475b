//! Children, threads and handled signals.

use std::ptr::null_mut;
use std::sync::atomic::{AtomicU32, Ordering};

use libc::{c_int, c_void};

static SIGNALS: AtomicU32 = AtomicU32::new(0);

/// Runs a child that exits with 3 or crashes, and prints its status.
pub(crate) fn child(how: &str, end: &str) {
    extern "C" fn job(crashes: *mut c_void) -> c_int {
        unsafe {
            if !crashes.is_null() {
                libc::setrlimit(
                    libc::RLIMIT_CORE,
                    &libc::rlimit {
                        rlim_cur: 0,
                        rlim_max: 0,
                    },
                );
                std::ptr::without_provenance_mut::<u8>(8).write_volatile(1);
            }
            libc::_exit(3)
        }
    }
    let (mut stack, mut status) = (vec![0_u128; 1 << 14], 0);
    let (top, crashes) = (
        stack.as_mut_ptr_range().end.cast(),
        std::ptr::without_provenance_mut(usize::from(end == "crash")),
    );
    unsafe {
        let pid = match how {
            "fork" => Some(libc::fork())
                .filter(|pid| *pid != 0)
                .unwrap_or_else(|| job(crashes)),
            "vfork" => libc::clone(
                job,
                top,
                libc::CLONE_VM | libc::CLONE_VFORK | libc::SIGCHLD,
                crashes,
            ),
            "clone" => libc::clone(job, top, 0, crashes),
            "clone-vm" => libc::clone(job, top, libc::CLONE_VM, crashes),
            _ => panic!("unknown kind of child {how}"),
        };
        libc::waitpid(pid, &raw mut status, libc::__WALL);
    }
    println!("{how}: status {:#x}", status & !0x80);
}

pub(crate) fn threads(count: u32) {
    println!(
        "{} threads",
        (0..count)
            .map(|_| std::thread::spawn(|| 1).join().unwrap())
            .sum::<u32>()
    );
}

pub(crate) fn signals(count: u32) {
    count_signals(libc::SIGUSR1);
    (0..count).for_each(|_| _ = unsafe { libc::raise(libc::SIGUSR1) });
    println!("{} signals", SIGNALS.load(Ordering::Relaxed));
}

/// Waits for a hundred ticks of a timer.
pub(crate) fn timer() {
    count_signals(libc::SIGALRM);
    let set = |tv_usec| {
        let time = libc::timeval { tv_sec: 0, tv_usec };
        unsafe {
            libc::setitimer(
                libc::ITIMER_REAL,
                &libc::itimerval {
                    it_interval: time,
                    it_value: time,
                },
                null_mut(),
            )
        };
    };
    set(1000);
    while SIGNALS.load(Ordering::Relaxed) < 100 {
        unsafe { libc::pause() };
    }
    set(0);
    println!("the timer has ticked");
}

fn count_signals(signal: c_int) {
    extern "C" fn count(_: c_int) {
        SIGNALS.fetch_add(1, Ordering::Relaxed);
    }
    SIGNALS.store(0, Ordering::Relaxed);
    unsafe { libc::signal(signal, count as *const () as usize) };
}
