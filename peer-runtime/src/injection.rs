//! Connects networks, disks and the nemesis to the runtime and the harness.

pub(crate) mod disk;
mod histories;
mod registration;
pub(crate) mod switched;
mod trials;
