//! Nodes behind real ssh servers, in real containers and in the jobs of a real batch system.
//!
//! A host receives the executable of the test process, and this one is large. So most nodes are
//! started by subjects.

// What the tests of several kinds of hosts share.
mod checks;
mod images;
mod kills;
mod origin;
mod subjects;
mod survivors;
mod wrappers;

mod addresses;
mod bystanders;
mod cut_connections;
mod docker;
mod docker_gossip;
mod docker_options;
mod failures;
mod keeper;
mod kubernetes;
mod otp_manual;
mod placed;
mod podman;
mod prefix;
mod ready;
mod restarts;
mod shared_servers;
mod slurm;
mod ssh;
mod ssh_config;
mod upload;
