//! Reads the process table of macOS through libproc and sysctl(3). Both deny access to the
//! processes of other users. The module `linux` documents the functions that both modules have.

use std::ffi::{OsString, c_int};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::ptr::null_mut;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

/// `PROC_FLAG_TRACED` and `PROC_FLAG_INEXIT` of `sys/proc_info.h`.
const TRACED: u32 = 2;
const EXITING: u32 = 4;
/// Makes `proc_pidinfo` find zombies, too.
const WITH_ZOMBIES: u64 = 1;
/// The capacity of the buffer for listing pids. It exceeds the number of possible pids.
const PIDS: usize = 100_000;

/// A snapshot of a process's entry in the kernel's process table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessTableEntry {
    pub pid: u32,
    pub parent: u32,
    pub group: u32,
    /// The session id, or 0 once the process has exited.
    pub session: u32,
    state: u32,
    /// The start time, in microseconds since 1970. Together with the pid, it identifies the
    /// process.
    pub start_time: u64,
}

impl ProcessTableEntry {
    pub fn read(pid: u32) -> Option<Self> {
        let info = info(pid).ok()?;
        // SAFETY: `getsid` accepts any pid.
        let session = u32::try_from(unsafe { libc::getsid(pid.cast_signed()) }).unwrap_or_default();
        let start_time = info.pbi_start_tvsec * 1_000_000 + info.pbi_start_tvusec;

        Some(Self {
            pid,
            parent: info.pbi_ppid,
            group: info.pbi_pgid,
            session,
            state: info.pbi_status,
            start_time,
        })
    }

    pub fn has_ended(&self) -> bool {
        self.state == libc::SZOMB
    }

    pub fn is_stopped(&self) -> bool {
        self.state == libc::SSTOP
    }

    /// Whether no thread of the process runs. This module knows only the state of the whole
    /// process.
    pub fn are_all_threads_stopped(&self) -> bool {
        self.is_stopped() || self.has_ended()
    }
}

fn info(pid: u32) -> io::Result<libc::proc_bsdinfo> {
    let size = size_of::<libc::proc_bsdinfo>() as c_int;
    // SAFETY: zeroes are valid for the struct, and the kernel writes at most `size` bytes.
    unsafe {
        let mut info: libc::proc_bsdinfo = std::mem::zeroed();
        let read = libc::proc_pidinfo(
            pid.cast_signed(),
            libc::PROC_PIDTBSDINFO,
            WITH_ZOMBIES,
            (&raw mut info).cast(),
            size,
        );
        if read == size {
            Ok(info)
        } else {
            Err(io::Error::last_os_error())
        }
    }
}

/// Whether a process is exiting or has exited.
pub fn is_exiting(pid: u32) -> bool {
    match info(pid) {
        Ok(info) => info.pbi_flags & EXITING != 0,
        Err(error) => error.raw_os_error() == Some(libc::ESRCH),
    }
}

/// Always `None`, because this module does not read the states of threads.
pub fn cpu_time_if_busy(_: u32) -> Option<Duration> {
    None
}

/// Always true, because the inspection needs no descriptor.
pub fn can_inspect(_: u32) -> bool {
    true
}

pub fn all_pids() -> impl Iterator<Item = u32> {
    let mut pids = vec![0_u32; PIDS];
    // SAFETY: `proc_listallpids` receives the size of the buffer in bytes. It returns the number of
    // pids.
    let count = unsafe {
        libc::proc_listallpids(pids.as_mut_ptr().cast(), size_of_val(&pids[..]) as c_int)
    };

    // The kernel lists the newest process first, and includes itself with pid 0.
    pids.into_iter()
        .take(usize::try_from(count).unwrap_or_default())
        .rev()
        .filter(|pid| *pid != 0)
}

/// Returns the start time in whole seconds, or the epoch if the process cannot be read.
pub fn start_time(pid: u32) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(info(pid).map_or(0, |info| info.pbi_start_tvsec))
}

/// Returns `None`, because macOS has no pid namespaces.
pub fn pid_namespace() -> Option<u64> {
    None
}

pub fn is_debugged() -> bool {
    info(std::process::id()).is_ok_and(|info| info.pbi_flags & TRACED != 0)
}

pub fn name(pid: u32) -> String {
    executable(pid)
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

pub fn arguments(pid: u32) -> Vec<Vec<u8>> {
    arguments_and_environment(pid).unwrap_or_default().arguments
}

/// Returns the environment of a process, or `None` if an `exec` may be in progress. The environment
/// is empty for a program that System Integrity Protection restricts.
pub fn environment(pid: u32) -> Option<Vec<Vec<u8>>> {
    match arguments_and_environment(pid) {
        Some(strings) => Some(strings.environment),
        None if is_exiting(pid) => Some(Vec::new()),
        // The `sysctl` also fails during an `exec`.
        None => None,
    }
}

/// The strings that a process has received in its last `exec`.
#[derive(Default)]
struct ExecStrings {
    arguments: Vec<Vec<u8>>,
    environment: Vec<Vec<u8>>,
}

/// Parses `KERN_PROCARGS2`, which has the number of arguments, the path of the executable, zeroes,
/// and then C strings.
fn arguments_and_environment(pid: u32) -> Option<ExecStrings> {
    let bytes = read_procargs(pid)?;
    let (argument_count, rest) = bytes.split_first_chunk()?;
    let argument_count = u32::from_ne_bytes(*argument_count) as usize;

    let after_path = rest.split(|byte| *byte == 0).skip(1);
    let mut strings = after_path
        .skip_while(|text| text.is_empty())
        .map(<[u8]>::to_vec);
    let arguments = strings.by_ref().take(argument_count).collect();
    let environment = strings.collect();
    Some(ExecStrings {
        arguments,
        environment,
    })
}

fn read_procargs(pid: u32) -> Option<Vec<u8>> {
    // The size is `ARG_MAX` because `sysctl` would reject a larger buffer.
    // SAFETY: `sysconf` accepts any name.
    let mut size = usize::try_from(unsafe { libc::sysconf(libc::_SC_ARG_MAX) }).ok()?;
    let mut buffer = vec![0_u8; size];

    let mut name = [libc::CTL_KERN, libc::KERN_PROCARGS2, pid.cast_signed()];
    // SAFETY: the kernel writes at most `size` bytes, and sets `size` to their number.
    let status = unsafe {
        libc::sysctl(
            name.as_mut_ptr(),
            name.len() as libc::c_uint,
            buffer.as_mut_ptr().cast(),
            &raw mut size,
            null_mut(),
            0,
        )
    };
    if status != 0 || size > buffer.len() {
        return None;
    }

    buffer.truncate(size);
    Some(buffer)
}

/// `struct pipe_fdinfo` of `sys/proc_info.h`.
#[repr(C)]
#[derive(Default)]
struct PipeInfo {
    file: [u64; 3],
    stat: [u64; 17],
    /// A hash of the kernel's address for this end of the pipe.
    handle: u64,
    peer_handle: u64,
    status: [c_int; 2],
}

/// Identifies the end of a pipe that a process has open as the descriptor `fd`.
pub fn pipe_id(pid: u32, fd: c_int) -> Option<u64> {
    const PROC_PIDFDPIPEINFO: c_int = 6;
    let mut info = PipeInfo::default();
    let size = size_of::<PipeInfo>() as c_int;
    // SAFETY: the kernel writes at most `size` bytes, and any bytes are valid for the struct.
    let read = unsafe {
        libc::proc_pidfdinfo(
            pid.cast_signed(),
            fd,
            PROC_PIDFDPIPEINFO,
            (&raw mut info).cast(),
            size,
        )
    };
    (read == size && info.handle != 0).then_some(info.handle)
}

/// The path of the file that a process runs. It is empty if the kernel does not tell.
pub fn executable(pid: u32) -> PathBuf {
    let mut path = vec![0_u8; libc::PROC_PIDPATHINFO_MAXSIZE as usize];
    // SAFETY: `proc_pidpath` receives the size of the buffer. It returns the length of the path,
    // or 0.
    let length = unsafe {
        libc::proc_pidpath(
            pid.cast_signed(),
            path.as_mut_ptr().cast(),
            path.len() as u32,
        )
    };
    path.truncate(usize::try_from(length).unwrap_or_default());
    OsString::from_vec(path).into()
}

/// Returns `None`, because the only system call that reads the umask also changes it for all
/// threads.
pub fn own_umask() -> Option<u32> {
    None
}

/// Returns `None`, which means that any signal may be ignored or handled.
pub fn changed_signals() -> Option<u64> {
    None
}

/// Returns the path of this executable. After a rebuild, the path leads to the new file. A node
/// that is started from that file has a different build id, which reveals the mismatch.
pub fn own_executable() -> &'static Path {
    static PATH: LazyLock<PathBuf> = LazyLock::new(|| {
        let path = executable(std::process::id());
        if path.as_os_str().is_empty() {
            // The kernel has no path for a deleted file.
            std::env::current_exe().unwrap_or_default()
        } else {
            path
        }
    });
    &PATH
}
