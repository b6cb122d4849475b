//! The reasons why a peer fails to start, and the advice for each of them.

mod boot_failure;
mod host_failure;
mod spawn_problem;

pub(crate) use boot_failure::{BootFailure, BootPhase};
pub(crate) use host_failure::{HostFailure, HostProblem};
pub(crate) use spawn_problem::{SpawnProblem, shortage};
