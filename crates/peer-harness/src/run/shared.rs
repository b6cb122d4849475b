//! The test's side of shared servers. They belong to a fixture process, which runs a shared
//! function, or the hooks of one group, once for the whole run.

mod client;
pub(crate) mod files;
pub(crate) mod output_follower;
mod stale_files;
pub(crate) mod stop_order;
pub(crate) mod used_servers;
pub(crate) mod wire;

pub(crate) use client::FixtureProcessClient;
