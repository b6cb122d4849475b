//! The back end for macOS and musl. It uses POSIX, `flock` and `/dev/fd`. Its functions are
//! documented on their counterparts in the `linux` module.

mod absent;
mod locks;
mod short_path;

pub use absent::*;
pub(crate) use locks::{LOCK_RETRY, open_lock};
pub(crate) use short_path::ShortPath;

pub(crate) const OPEN_TO_ENTER: rustix::fs::OFlags = rustix::fs::OFlags::RDONLY;
