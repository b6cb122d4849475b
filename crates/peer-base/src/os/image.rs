//! Inspects the running executable as the loader has mapped it into memory.

#[cfg(target_os = "linux")]
mod elf;
#[cfg(target_os = "macos")]
mod macos;

#[cfg(target_os = "linux")]
pub(super) use elf::{constructors, linker_id};
#[cfg(target_os = "macos")]
pub(super) use macos::{constructors, linker_id};
