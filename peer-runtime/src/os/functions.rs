//! Finds functions of the running executable by their names.

#[cfg(target_os = "linux")]
mod elf;
#[cfg(target_os = "macos")]
mod macos;

#[cfg(target_os = "linux")]
pub(crate) use elf::Functions;
#[cfg(target_os = "macos")]
pub(super) use macos::Functions;
