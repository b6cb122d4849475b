//! Nodes that end by themselves.

use std::alloc::{Layout, handle_alloc_error};
use std::fs::File;
use std::hint::black_box;
use std::os::unix::fs::FileExt;

use peer::prelude::*;

use crate::waits::time_out_after_end;

/// `mov byte ptr [8], 1`, an address that no process has.
const WRITE: &[u8] = &[0xc6, 0x04, 0x25, 8, 0, 0, 0, 1];
/// `ud2`
const UNDEFINED: &[u8] = &[0x0f, 0x0b];

#[remote]
fn give_up() {
    std::process::abort(); // <- abort
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn abort(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(give_up, ()).await?)
}

/// Replaces the code of a function, as a bug in C code may do.
fn overwrite(function: fn(), code: &[u8]) {
    let memory = File::options().write(true).open("/proc/self/mem").unwrap();
    memory.write_all_at(code, function as usize as u64).unwrap();
}

#[inline(never)]
#[rustfmt::skip]
fn write_nowhere() { black_box("the code of a function"); } // <- sigsegv sigsegv_in_thread

#[inline(never)]
#[rustfmt::skip]
fn use_new_instructions() { black_box("the code of another function"); } // <- sigill

#[remote]
pub(crate) fn index() {
    overwrite(write_nowhere, WRITE);
    write_nowhere();
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn sigsegv(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(index, ()).await?)
}

#[remote]
fn index_in_a_thread() {
    overwrite(write_nowhere, WRITE);
    drop(std::thread::spawn(write_nowhere));
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn sigsegv_in_thread(nodes: Nodes) -> peer::Result {
    let pid = nodes[1].os_pid().unwrap();
    nodes[1].cast(index_in_a_thread, ());
    time_out_after_end(pid).await
}

#[remote]
fn encrypt() {
    overwrite(use_new_instructions, UNDEFINED);
    use_new_instructions();
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn sigill(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(encrypt, ()).await?)
}

#[inline(never)]
fn overflow(depth: u64) -> u64 {
    let frame = black_box([depth; 64]);
    if frame[2] == u64::MAX {
        return 0;
    }
    overflow(frame[0] + 1) + frame[1] // <- stack_overflow_in_fn stack_overflow_in_thread
}

#[remote]
fn traverse() -> u64 {
    overflow(0)
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn stack_overflow_in_fn(nodes: Nodes) -> peer::Result {
    nodes[1].call(traverse, ()).await?;
    Ok(())
}

#[remote]
fn traverse_in_a_thread() {
    drop(std::thread::spawn(|| overflow(0)));
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn stack_overflow_in_thread(nodes: Nodes) -> peer::Result {
    let pid = nodes[1].os_pid().unwrap();
    nodes[1].cast(traverse_in_a_thread, ());
    time_out_after_end(pid).await
}

#[remote]
fn load() {
    handle_alloc_error(Layout::new::<[u64; 1 << 20]>()); // <- allocation_failure
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn allocation_failure(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(load, ()).await?)
}

#[remote]
#[expect(clippy::disallowed_methods, reason = "some libraries do this")]
pub(crate) fn check_license() {
    eprintln!("the license has expired");
    std::process::exit(3); // <- exit_3 exit_unseen
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn exit_3(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(check_license, ()).await?)
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn exit_unseen(nodes: Nodes) -> peer::Result {
    let pid = nodes[1].os_pid().unwrap();
    nodes[1].cast(check_license, ());
    time_out_after_end(pid).await
}

/// The server ends without an error, although the test still needs it.
#[peer_test]
#[ignore = "run by score.rs"]
async fn main_returns() -> peer::Result {
    ends_when_ready("exit 0").await
}

/// Starts a server that runs `script` after its start, and times out when it has ended.
pub(crate) async fn ends_when_ready(script: &str) -> peer::Result {
    let script = format!("echo up; read line; {script}");
    let server =
        ct_peer!({ program: ("sh", ["-c", &script]), ready: Ready::Line("up"), input: Input::Fed })
            .await?;
    let pid = server.os_pid().unwrap();
    server.end_input()?;
    time_out_after_end(pid).await
}
