//! `detached: false`: a node that keeps the terminal of its origin.

use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;

use peer::prelude::*;
use support::installed::installed;
use support::{Harness, gone, last_words, printed, say, says, test_name, without_harness};

/// Runs a subject on a new terminal. The child's input is the keyboard, and its output the screen.
fn spawn_on_terminal(subject: &str) -> Child {
    let executable = Harness::Libtest.executable();
    let arguments = Harness::Libtest.arguments(&test_name(module_path!(), subject));
    let command_line = format!("'{}' {}", executable.display(), arguments.join(" "));

    let mut script = Command::new(installed("script", "bsdutils"));
    without_harness(&mut script)
        .args(["-q", "-e", "-c", &command_line, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

#[peer_test]
fn a_node_keeps_the_terminal() {
    let mut terminal = spawn_on_terminal("asks_on_a_terminal");
    let mut keyboard = terminal.stdin.take().unwrap();
    let mut screen = terminal.stdout.take().unwrap();

    let mut shown = String::new();
    let mut has_answered = false;
    let mut buffer = [0; 1024];
    loop {
        let length = screen.read(&mut buffer).unwrap();
        if length == 0 {
            break;
        }
        shown.push_str(&String::from_utf8_lossy(&buffer[..length]));
        if !has_answered && shown.contains("what is typed?") {
            keyboard.write_all(b"blue\n").unwrap();
            has_answered = true;
        }
    }

    let status = terminal.wait().unwrap();
    assert!(status.success(), "{status}:\n{shown}");
    // The node wrote this line itself: the origin would have put a name in front.
    let has_own_line = shown.lines().any(|line| line.trim_end() == "it was blue");
    assert!(has_own_line, "{shown}");
}

/// With standard I/O the node has no terminal to keep, and the error says so.
#[peer_test]
async fn standard_io_cannot_keep_the_terminal() {
    let by_default = ct_peer!({ detached: false });
    let by_option = ct_peer!({ connection: Connection::StandardIo, detached: false });
    for start in [by_default, by_option] {
        let error = start.await.unwrap_err();
        assert!(error.is_bad_option(), "{error}");
        says(&error, &["option `detached: false`", "Connection::Tcp"]);
    }
}

/// The peer that this node has started last.
static NESTED_PEER: Mutex<Option<Peer>> = Mutex::new(None);

/// Starts a peer of this node, whose crash would end the node. Returns its name.
#[remote]
async fn start_nested_peer(detached: bool) -> String {
    let options = StartOptions::new()
        .connection(Connection::Tcp(0))
        .peer_down(PeerDown::Crash)
        .detached(detached);
    let peer = peer::start_link(options).await.unwrap();

    let name = peer.name().to_owned();
    *NESTED_PEER.lock().unwrap() = Some(peer);
    name
}

#[remote]
async fn say_in_nested_peer(words: String) {
    let peer = NESTED_PEER.lock().unwrap().clone().unwrap();
    peer.call(say, (words,)).await.unwrap();
}

#[peer_test]
async fn a_node_that_is_not_detached_keeps_the_terminal() -> peer::Result {
    // This node is an origin, so the test can read what an origin prints.
    let origin = ct_peer!().await?;
    let say_nested = |words: &str| origin.call(say_in_nested_peer, (words.to_owned(),));

    // The origin relays the output of a detached peer, and adds its name.
    let name = origin.call(start_nested_peer, (true,)).await?;
    say_nested("relayed").await?;
    printed(&origin, &format!("{name} | relayed")).await;

    // A peer that is not detached writes to the origin's output itself.
    origin.call(start_nested_peer, (false,)).await?;
    say_nested("on the terminal").await?;
    printed(&origin, "on the terminal").await;
    let output = last_words(&origin).await;
    let has_own_line = output.lines().any(|line| line == "on the terminal");
    assert!(has_own_line, "{output}");

    origin.cast(say, ("the end".to_owned(),));
    origin.stop().await?;
    assert_eq!(gone(&origin).await, Reason::Stopped);
    Ok(())
}
