//! Kernel support for simulated disks: intercepts a peer's file system calls, and resolves the inodes that they refer
//! to.

mod caller;
mod calls;
mod creation;
mod files;
mod inode;

pub(crate) use calls::{Effect, effects, filter, is_plain_sync, is_plain_write};
pub(crate) use files::{is_mount_point, next_data, timestamp_barrier};
pub(crate) use inode::{Birth, Inode, InodeId};
