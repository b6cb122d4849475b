//! Nodes on other hosts: behind real servers of `ssh`, in real containers, in jobs of a real batch
//! system.
//!
//! `peer::main!()` runs them: it reports a test whose program is missing as ignored, with the name
//! of the package.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "tests"
)]

mod addresses;
mod bystanders;
mod checks;
mod cut;
mod docker;
mod docker_options;
mod docker_suite;
mod failures;
mod keeper;
mod kills;
mod kubectl;
mod labels;
mod machine;
mod otp_manual;
mod placed;
mod placed_suite;
mod podman;
mod prefix;
mod ready;
mod restarts;
mod slurm;
mod ssh;
mod ssh_config;
mod survivors;
mod upload;

peer::main!();
