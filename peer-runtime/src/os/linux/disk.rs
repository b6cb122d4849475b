//! What a simulated disk needs from the kernel: the file system calls of a peer, and the inodes that they name.

mod caller;
mod calls;
mod creation;
mod files;
mod inode;

pub(crate) use calls::{Effect, effects, filter, is_plain_sync, is_plain_write};
pub(crate) use files::{is_mount_point, next_data, timestamp_barrier};
pub(crate) use inode::{Birth, Inode, InodeId};
