//! The node that OTP's `peer` starts in `tests/erlang/otp`. The README there says what its
//! functions do.
#![allow(
    missing_docs,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test program"
)]
#![allow(
    clippy::disallowed_methods,
    clippy::zombie_processes,
    reason = "it exits, is busy and leaves children on request"
)]

use std::fs::File;
use std::io::Write;
use std::os::fd::AsFd;
use std::process::{Command, Stdio};
use std::time::Duration;

use peer::erlang::{Class, Pid, Term, raise};
use peer::remote;
use rustix::process::{Signal, getpid, kill_process};
use serde::{Deserialize, Serialize};

#[remote]
fn echo(term: Term) -> Term {
    term
}

#[remote]
fn sum(numbers: Vec<i64>) -> i64 {
    numbers.iter().sum()
}

#[remote]
fn hang() {
    loop {
        std::thread::park();
    }
}

#[remote]
async fn throw_later(reason: Term) {
    tokio::task::yield_now().await;
    raise(Class::Throw, &reason)
}

#[remote]
fn print(text: String) {
    println!("{text}");
}

#[derive(Serialize, Deserialize)]
enum From {
    Node,
    Child,
}

#[remote]
fn print_bytes(from: From, descriptor: u8, bytes: Vec<u8>) {
    match from {
        From::Node if descriptor == 1 => write(std::io::stdout().as_fd(), &bytes),
        From::Node => write(std::io::stderr().as_fd(), &bytes),
        From::Child => {
            let octal: String = bytes.iter().map(|byte| format!("\\{byte:03o}")).collect();
            let status = Command::new("sh")
                .args(["-c", &format!("printf '{octal}' >&{descriptor}")])
                .status();
            assert!(status.unwrap().success());
        }
    }
}

/// Writes past the buffers of the standard library.
fn write(descriptor: std::os::fd::BorrowedFd<'_>, bytes: &[u8]) {
    File::from(descriptor.try_clone_to_owned().unwrap())
        .write_all(bytes)
        .unwrap();
}

/// A node of a cluster has processes, to which others can send. Any other has only mailboxes.
#[remote]
fn wait_for_message(to: Pid) -> Pid {
    if let Some(node) = peer::erlang::own_node() {
        let mut process = node.process();
        let task = process.pid().clone();
        let own = task.clone();
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .build()
                .unwrap();
            runtime.block_on(async {
                let message: Term = process.receive(Duration::from_secs(60)).await.unwrap();
                node.send(&to, &(own, message)).await.unwrap();
            });
        });
        return task;
    }
    let inbox = peer::mailbox::<Term>(&peer::random_name(Some("task")));
    let task = inbox.address().pid();
    let own = task.clone();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let message = runtime
            .block_on(inbox.recv_within(Duration::from_secs(60)))
            .unwrap();
        peer::node::origin().unwrap().send(to, (own, message));
    });
    task
}

#[remote]
fn panic(text: String) {
    panic!("{text}")
}

#[remote]
fn abort() {
    std::process::abort()
}

#[remote]
fn exit(status: i32) {
    std::process::exit(status)
}

#[remote]
fn block(milliseconds: u64) {
    let resume = format!(
        "sleep {}; kill -CONT {}",
        Duration::from_millis(milliseconds).as_secs_f64(),
        std::process::id()
    );
    let mut helper = Command::new("sh");
    helper
        .args(["-c", &resume])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    helper.spawn().unwrap();
    kill_process(getpid(), Signal::STOP).unwrap();
}

fn main() {
    let _node = peer::node::enter();
    let args: Vec<String> = std::env::args().collect();
    let value = |flag: &str| {
        args.iter()
            .position(|arg| arg == flag)
            .map(|at| args[at + 1].clone())
    };
    if let Some(text) = value("--print") {
        print!("{text}");
        std::io::stdout().flush().unwrap();
    }
    if let Some(milliseconds) = value("--sleep") {
        // busy: the origin asked for it.
        std::thread::sleep(Duration::from_millis(milliseconds.parse().unwrap()));
    }
    loop {
        std::thread::park();
    }
}
