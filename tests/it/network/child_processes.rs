//! Child processes of the test as clients: with event loops, with signals, and with memory that the
//! test may not read.

use peer::Net;
use peer::prelude::*;
use seccompiler::{SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompRule};
use support::installed::installed;
use support::traffic::{ECHO_PORT, start_servers};
use support::{DEADLINE, command, run};

use super::other_machines::start_isolated_origin;
use super::seccomp::refuse_system_call;

/// Creates a network with one node, and runs a function of `child_processes.py` against it.
async fn run_client(name: &str) -> peer::Result {
    let mut python = command(installed("python3", "python3"));
    Net::create().await?;
    let node = ct_peer!().await?;
    start_servers(node.clone(), 0).await?;

    python
        .args(["-c", include_str!("child_processes.py"), name])
        .arg(node.ip().to_string())
        .arg(ECHO_PORT.to_string());
    run(&mut python).passed();
    Ok(())
}

/// Runs a client whose packets a bug could send out of the machine. Its origin has no route out,
/// may trace only what an ordinary user may, and lacks the system calls `missing`.
async fn run_without_a_route(name: &str, missing: &[i64]) -> peer::Result {
    installed("python3", "python3");
    installed("ip", "iproute2");
    let origin =
        start_isolated_origin("ip link set lo up", "setpriv --bounding-set=-sys_ptrace").await?;

    let client = origin.call(run_on_one_thread, (name.to_owned(), missing.to_vec()));
    Ok(client.timeout(DEADLINE).await?)
}

/// Runs the client on the calling thread, because only that thread lacks the system calls.
#[remote]
fn run_on_one_thread(name: String, missing: Vec<i64>) -> peer::Result {
    for call in missing {
        refuse_system_call(call, Vec::new(), libc::ENOSYS)?;
    }

    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(run_client(&name))
}

#[peer_test]
async fn asyncio_receives_datagrams() -> peer::Result {
    run_client("asyncio_datagram").await
}

#[peer_test]
async fn duplicates_and_epoll_registrations_move_with_a_socket() -> peer::Result {
    run_client("registered_first").await
}

#[peer_test]
async fn an_epoll_instance_is_found_among_many_descriptors() -> peer::Result {
    run_client("many_descriptors").await
}

#[peer_test]
async fn sockets_move_on_a_kernel_without_optional_system_calls() -> peer::Result {
    run_without_a_route(
        "registered_first",
        &[libc::SYS_kcmp, libc::SYS_process_vm_readv],
    )
    .await
}

#[peer_test]
async fn calls_that_signals_restart_succeed() -> peer::Result {
    run_client("restarted_by_signals").await
}

#[peer_test]
async fn calls_that_signals_restart_succeed_before_linux_5_19() -> peer::Result {
    // Older kernels refuse this flag in the second argument of `seccomp`.
    let flag = libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
    let has_flag = SeccompCondition::new(
        1,
        SeccompCmpArgLen::Dword,
        SeccompCmpOp::MaskedEq(flag),
        flag,
    )?;
    refuse_system_call(
        libc::SYS_seccomp,
        vec![SeccompRule::new(vec![has_flag])?],
        libc::EINVAL,
    )?;

    run_client("restarted_by_signals").await
}

#[peer_test]
async fn a_child_that_is_not_dumpable_is_refused() -> peer::Result {
    run_without_a_route("not_dumpable", &[]).await
}
