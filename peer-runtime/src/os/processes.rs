//! The kernel's table of processes. POSIX has no call that reads it, so each kernel has a file with the same functions.

#[cfg(target_os = "macos")]
mod macos;
mod pid;
#[cfg(target_os = "linux")]
mod procfs;

#[cfg(target_os = "macos")]
pub(crate) use macos::*;
pub(crate) use pid::pid;
#[cfg(target_os = "linux")]
pub(crate) use procfs::*;
