//! The directories, ports, slots and segments that a scope owns on this machine.
//!
//! It uses no other subject.

mod annex;
mod disposable;
pub mod planted;
mod ports;
mod priv_dir;
mod priv_dir_name;
pub mod retention;
mod segments;
pub mod slots;
pub mod user_dir;

pub use annex::{is_annex, is_moved_dir};
use ports::Ports;
use priv_dir::PrivDir;
pub use priv_dir_name::base;
pub(crate) use priv_dir_name::{remove_short_links, shortened};
pub(crate) use segments::Segments;

pub use crate::os::directory::remove;

/// The directory and the ports of one scope. Each is allocated on first use.
#[derive(Debug)]
pub struct Resources {
    pub(crate) priv_dir: PrivDir,
    pub(crate) ports: Ports,
    pub(crate) segments: Segments,
}

impl Resources {
    /// Creates the resources for the test or group named `owner`. If `owner` is `None`, they belong
    /// to the whole process. `runner` returns the process whose exit ends the run.
    pub(crate) fn new(owner: Option<&str>, runner: fn() -> u32) -> Self {
        // Each test also has descriptors of its own, such as those of its runtime.
        crate::os::open_files::make_room();
        Self {
            priv_dir: PrivDir::new(owner, runner),
            ports: Ports::default(),
            segments: Segments::default(),
        }
    }

    /// Removes what the peers have left behind. Returns the path of the directory if it is kept.
    pub(crate) fn end(&self, keep: bool) -> std::io::Result<Option<std::path::PathBuf>> {
        self.segments.remove();
        self.priv_dir.end(keep)
    }
}
