//! Process ids in the form that system calls take.

use std::io;

use rustix::process::Pid;

pub fn checked_pid(pid: u32) -> io::Result<Pid> {
    i32::try_from(pid)
        .ok()
        .and_then(Pid::from_raw)
        .ok_or_else(|| io::Error::other("the pid is out of range"))
}
