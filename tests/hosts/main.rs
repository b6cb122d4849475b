//! Nodes on other hosts: behind real servers of `ssh`, in real containers, in jobs of a real batch system.
//!
//! `peer::main!()` runs them: it reports a test whose program is missing as ignored, with the name of the package.
#![allow(missing_docs, clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "tests")]

mod addresses;
mod cut;
mod docker;
mod docker_options;
mod docker_suite;
mod failures;
#[path = "../programs/installed.rs"]
#[allow(dead_code, reason = "other targets use the rest of it")]
mod installed;
mod keeper;
mod kills;
mod kubectl;
mod machine;
mod placed;
mod podman;
mod prefix;
mod same;
mod slurm;
mod ssh;
mod ssh_config;
mod sshd;
#[path = "../it/support/mod.rs"]
#[allow(dead_code, unused_imports, unused_macros, reason = "other targets use the rest of it")]
mod support;
mod survivors;
mod unchanged;
mod upload;

peer::main!();
