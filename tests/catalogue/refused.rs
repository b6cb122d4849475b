//! The same failures where the kernel refuses to trace a process, as in some containers.

use std::collections::BTreeMap;

use peer::prelude::*;
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, apply_filter_all_threads};

use crate::{crashes, hangs, waits};

/// Makes `ptrace` fail in this process and in those that it starts.
fn refuse_tracing() {
    let rules = BTreeMap::from([(libc::SYS_ptrace, Vec::new())]);
    let refuse = SeccompAction::Errno(libc::EPERM.unsigned_abs());
    let filter = SeccompFilter::new(
        rules,
        SeccompAction::Allow,
        refuse,
        std::env::consts::ARCH.try_into().unwrap(),
    );
    apply_filter_all_threads(&BpfProgram::try_from(filter.unwrap()).unwrap()).unwrap();
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn deadlock(nodes: Nodes) -> peer::Result {
    refuse_tracing();
    waits::hangs(
        &nodes[1],
        nodes[1].call(hangs::transfer, ()).timeout(waits::HOPELESS),
    )
    .await
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn sigsegv(nodes: Nodes) -> peer::Result {
    refuse_tracing();
    Ok(nodes[1].call(crashes::index, ()).await?)
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn exit_3(nodes: Nodes) -> peer::Result {
    refuse_tracing();
    Ok(nodes[1].call(crashes::check_license, ()).await?)
}
