//! The directory and the ports that a scope owns on this machine.

mod ports;
mod priv_dir;
mod priv_dir_name;
pub mod slots;
pub mod user_dir;

use ports::Ports;
use priv_dir::PrivDir;
pub use priv_dir::remove;
pub use priv_dir_name::base;
pub(crate) use priv_dir_name::{remove_short_links, shortened};

/// The directory and the ports of one scope. Each is allocated on first use.
#[derive(Debug)]
pub(crate) struct Resources {
    pub(crate) priv_dir: PrivDir,
    pub(crate) ports: Ports,
}

impl Resources {
    /// Creates the resources for the test or group named `owner`. If `owner` is `None`, they belong to the whole
    /// process.
    pub(crate) fn new(owner: Option<&str>) -> Self {
        // Each test also has descriptors of its own, such as those of its runtime.
        crate::os::open_files::make_room();
        Self { priv_dir: PrivDir::new(owner), ports: Ports::default() }
    }
}
