//! The id of this build. It shows whether two processes run the same code.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::OnceLock;

use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use crate::os::{image, processes};

/// Returns a hash of the build id that the linker wrote into this executable. If there is no such id, hashes the whole
/// file.
pub fn build_id() -> u128 {
    static ID: OnceLock<u128> = OnceLock::new();
    *ID.get_or_init(|| match image::linker_id().or_else(|| std::fs::read(processes::own_executable()).ok()) {
        Some(bytes) => hash(&bytes),
        // The build cannot be identified, so use a random id that matches no other process. Remote calls then identify
        // all functions by name.
        None => UnwrapErr(SysRng).random::<u128>(),
    })
}

fn hash(bytes: &[u8]) -> u128 {
    let half = |salt: u8| {
        let mut hasher = DefaultHasher::new();
        (salt, bytes).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    half(0) << 64 | half(1)
}
