//! Spawns processes for the keeper, which has only one thread.
//!
//! This module calls `clone` directly, for speed. `Command` with `pre_exec` would use `fork`, which
//! takes 0.2 ms longer. That is a sixth of a node's boot time.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::ptr;
use std::sync::OnceLock;

use rustix::process::Pid;

use super::exec_stop;
use super::namespaces::NamespacesToJoin;
use super::signals::SignalFd;
use super::user::{UserSwitch, preserve_dumpable_flag};
use crate::os::children::{SpawnPlan, SpawnStep};
use crate::os::open_files;
use crate::os::procfs::ProcDir;

/// The size of the stack that the child uses before `execve`. A small stack is enough, because the
/// child only makes system calls.
const CHILD_STACK_SIZE: usize = 64 << 10;

/// The lowest descriptor number after standard input, output and error.
const FIRST_NON_STDIO_FD: RawFd = 3;

/// The error of a spawn: the step that failed, and the kernel's error.
pub(crate) type SpawnStepError = (SpawnStep, io::Error);

/// The data that parent and child share. The child reads and writes it until it executes its
/// program.
struct CloneContext<'a> {
    plan: &'a SpawnPlan<'a>,
    args: Vec<*const c_char>,
    env: Vec<*const c_char>,
    namespaces: Option<NamespacesToJoin>,
    user: Option<UserSwitch>,
    parent: libc::pid_t,
    /// The highest open descriptor, or 0 if `close_range` is available to close all descriptors at
    /// once.
    highest_fd: RawFd,
    /// Whether the child has run. It stays false in qemu and valgrind, whose `clone` does not share
    /// memory.
    has_run: bool,
    failure: Option<(SpawnStep, c_int)>,
}

/// Spawns a process that the kernel kills when its parent ends.
pub(crate) fn spawn(signals: &SignalFd, plan: &SpawnPlan<'_>) -> Result<u32, SpawnStepError> {
    let pointers = |strings: &[CString]| {
        strings
            .iter()
            .map(|s| s.as_ptr())
            .chain([ptr::null()])
            .collect()
    };
    let mut context = CloneContext {
        plan,
        args: pointers(plan.args),
        env: pointers(plan.env),
        namespaces: NamespacesToJoin::open(plan.namespaces, plan.directory)
            .map_err(|error| (SpawnStep::Network, error))?,
        user: plan.user.map(UserSwitch::new),
        // SAFETY: `getpid` always succeeds.
        parent: unsafe { libc::getpid() },
        highest_fd: if supports_close_range() {
            0
        } else {
            highest_descriptor()
        },
        has_run: false,
        failure: None,
    };
    let mut stack = vec![0_u128; CHILD_STACK_SIZE / size_of::<u128>()];
    let top = stack.as_mut_ptr_range().end;
    // SAFETY: the child runs on `stack` and shares this address space. This thread, the only one,
    // is suspended until the child has called `execve` or exited. `child` makes only system calls.
    // All signals are blocked, so no handler runs in the child.
    let mut clone = || unsafe {
        libc::clone(
            child_main,
            top.cast(),
            libc::CLONE_VM | libc::CLONE_VFORK | libc::SIGCHLD,
            (&raw mut context).cast::<c_void>(),
        )
    };
    let pid = if plan.user.is_some() {
        preserve_dumpable_flag(clone)
    } else {
        clone()
    };
    if pid < 0 {
        return Err((SpawnStep::Fork, io::Error::last_os_error()));
    }
    // SAFETY: `context` is alive, and the child no longer uses it. The reads are volatile because
    // the compiler does not know about the child's writes.
    let (has_run, problem) = unsafe {
        (
            ptr::read_volatile(&raw const context.has_run),
            ptr::read_volatile(&raw const context.failure),
        )
    };
    match problem {
        None => {
            if let Some(child) = Pid::from_raw(pid).filter(|_| plan.stops_at_exec) {
                exec_stop::wait_for_stop(signals, child, has_run);
            }
            Ok(pid.unsigned_abs())
        }
        Some((step, errno)) => {
            // SAFETY: `pid` is a child of this process that has exited, and nothing else waits for
            // it.
            unsafe { libc::waitpid(pid, ptr::null_mut(), 0) };
            Err((step, io::Error::from_raw_os_error(errno)))
        }
    }
}

extern "C" fn child_main(context: *mut c_void) -> c_int {
    // SAFETY: `spawn` passes a `CloneContext`, and stays suspended until the child has called
    // `execve` or exited.
    let context = unsafe { &mut *context.cast::<CloneContext<'_>>() };
    context.has_run = true;
    context.failure = prepare_and_execute(context).err();
    // SAFETY: `_exit` accepts any status, and runs none of the parent's exit handlers.
    unsafe { libc::_exit(127) }
}

/// Runs in the child: must not allocate, lock or unwind.
fn prepare_and_execute(context: &CloneContext<'_>) -> Result<(), (SpawnStep, c_int)> {
    let plan = context.plan;
    let is_in_directory = context
        .namespaces
        .as_ref()
        .map_or(Ok(false), NamespacesToJoin::join)
        .map_err(|errno| (SpawnStep::Network, errno))?;
    // SAFETY: these are system calls on descriptors and memory that the suspended parent keeps
    // valid. Every result that can matter is checked.
    unsafe {
        let errno = || *libc::__errno_location();
        die_with_parent(context.parent);
        // Each peer gets its own session, so that its descendants cannot join a process group of
        // another peer.
        if libc::setsid() < 0 {
            return Err((SpawnStep::Fork, errno()));
        }
        for (target, fd) in (0..).zip(plan.stdio) {
            if libc::dup2(fd.as_raw_fd(), target) < 0 {
                return Err((SpawnStep::Fork, errno()));
            }
        }
        if !is_in_directory
            && libc::fchdir(plan.directory.as_raw_fd()) != 0
            && plan.is_directory_required
        {
            return Err((SpawnStep::Directory, errno()));
        }
        let mut limit: libc::rlimit = std::mem::zeroed();
        libc::getrlimit(libc::RLIMIT_LOCKS, &raw mut limit);
        limit.rlim_cur = plan.tag;
        // Store the tag that identifies this peer's descendants. If this fails, they can be found
        // only through their parent processes.
        libc::setrlimit(libc::RLIMIT_LOCKS, &raw const limit);
        // Set the child's nice value. This cannot raise the priority above the keeper's, so it
        // needs no permission.
        libc::setpriority(libc::PRIO_PROCESS, 0, plan.nice);
        if let Some(mask) = plan.umask {
            libc::umask(mask);
        }
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&raw mut none);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const none, ptr::null_mut());
        if let Some(intercept) = &plan.interception {
            intercept().map_err(|error| {
                (
                    SpawnStep::Intercept,
                    error.raw_os_error().unwrap_or_default(),
                )
            })?;
        }
        close_all_but_standard(context.highest_fd);
        if plan.stops_at_exec {
            exec_stop::stop_at_exec();
        }
        let mut opened = None;
        if let Some(user) = &context.user {
            let program = plan
                .programs
                .iter()
                .find(|program| libc::access(program.as_ptr(), libc::X_OK) == 0);
            opened =
                program.map(|program| libc::open(program.as_ptr(), libc::O_PATH | libc::O_CLOEXEC));
            user.apply()
                .map_err(|errno| (SpawnStep::User, errno.raw_os_error()))?;
            die_with_parent(context.parent);
        }
        // Lower the limit last, because the earlier steps open descriptors beside all those of the
        // keeper.
        open_files::set_soft_limit(plan.open_files_limit);
        let mut refused = libc::ENOENT;
        for program in plan.programs {
            libc::execve(
                CStr::as_ptr(program),
                context.args.as_ptr(),
                context.env.as_ptr(),
            );
            match errno() {
                libc::ENOENT | libc::ENOTDIR => {}
                // Remember the error and keep searching, because a later directory in the search
                // path may still contain an executable file of this name.
                libc::EACCES => refused = libc::EACCES,
                other => return Err((SpawnStep::Execute, other)),
            }
        }
        if let Some(program) = opened {
            // The program may be below a directory that the user cannot enter. This fails for a
            // script, whose interpreter needs a path.
            libc::fexecve(program, context.args.as_ptr(), context.env.as_ptr());
        } else if context.user.is_some() && plan.programs.len() > 1 {
            // A closed directory in root's `PATH` must not hide that the program is missing.
            refused = libc::ENOENT;
        }
        Err((SpawnStep::Execute, refused))
    }
}

/// Makes the kernel kill the child when `parent` ends.
fn die_with_parent(parent: libc::pid_t) {
    // SAFETY: these system calls take no pointers.
    unsafe {
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        if libc::getppid() != parent {
            // The parent exited before the `prctl` call, so the kernel will never send the
            // parent-death signal.
            libc::_exit(127);
        }
    }
}

/// Closes the child's copies of the parent's descriptors, such as the sockets that reserve node
/// names.
///
/// Close-on-exec would close them too, but only after the kernel has resumed the parent.
///
/// # Safety
/// Nothing in this process may own the descriptors.
unsafe fn close_all_but_standard(highest: RawFd) {
    // SAFETY: the caller guarantees that nothing owns the descriptors, and `close` accepts any
    // number.
    unsafe {
        if highest == 0 {
            libc::syscall(libc::SYS_close_range, FIRST_NON_STDIO_FD, u32::MAX, 0);
        }
        for fd in FIRST_NON_STDIO_FD..=highest {
            libc::close(fd);
        }
    }
}

/// Whether `close_range` works. An old kernel lacks it, and a seccomp filter may refuse it.
fn supports_close_range() -> bool {
    static CLOSES: OnceLock<bool> = OnceLock::new();
    // SAFETY: no descriptor has the number `u32::MAX`, so the call closes nothing.
    *CLOSES
        .get_or_init(|| unsafe { libc::syscall(libc::SYS_close_range, u32::MAX, u32::MAX, 0) == 0 })
}

fn highest_descriptor() -> RawFd {
    ProcDir::Own.descriptors().max().unwrap_or_default()
}
