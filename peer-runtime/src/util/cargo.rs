//! What cargo and nextest have built, and where.
//!
//! Cargo documents its variables, its metadata and the layout of the target directory, and these
//! are the sources to prefer. The layout of the build directory, which contains the test
//! executables, is private and changed in Cargo 1.100. `private_layout` describes both versions,
//! for what has no other source.

mod bin_build;
mod directories;
mod private_layout;
mod programs;
mod query;
mod runner;
mod selection;
pub mod test_target;
mod workspace;

pub(crate) use bin_build::{BinBuild, Source, executable_in};
pub(crate) use directories::Profile;
#[cfg(hosts)]
pub(crate) use directories::is_built;
pub use directories::{output_dir, workspace_root};
pub use private_layout::has_name_of_test;
pub(crate) use programs::{build_command, outdated, relocated};
pub(crate) use query::workspace_binary;
pub(crate) use runner::{Runner, without_additions};
