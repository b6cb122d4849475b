//! Bytes on the control connection that break the protocol, during the boot and after it.

use std::fs;

use peer::prelude::*;
use support::nodes::{block_thread, hold_lifeline};
use support::*;

use crate::nodes::assert_boot_failed;

/// The first bytes that a peer sends, escaped for the shell's `printf`.
const MAGIC: &str = r"\000\377peer-1\376\r\n\000";

/// What a process prints after [`MAGIC`], and what the error then contains.
const GARBAGE: [(&str, &[&str]); 7] = [
    // Random bytes instead of a frame: the length exceeds all limits.
    (r"\377\301\002\003\004\005", &["limit of 67108864"]),
    (
        r"Hello, world\n",
        &["a frame of 1214606444 bytes", "Hello, world"],
    ),
    // An empty frame, and a frame that contains no message.
    (r"\000\000\000\000", &["first message is", "0 bytes"]),
    (
        r"\000\000\000\002\377\377",
        &["first message is", "2 bytes"],
    ),
    // A valid message that is not a hello.
    (r"\000\000\000\003\001\001x", &["not a hello", "Started"]),
    // A hello with a wrong token, and one of another version.
    (
        r"\000\000\000\047\000\00111111111111111111111111111111111\000\001\001x\000",
        &["failed to prove"],
    ),
    (
        r"\000\000\000\047\000\01111111111111111111111111111111111\000\001\001x\000",
        &["version 9", "not 1", "rebuild"],
    ),
];

/// Runs a script in place of a node, and returns the error of the start.
async fn boot_error(script: &str) -> peer::Error {
    refused(peer::start_link(shell(script))).await
}

#[track_caller]
fn assert_broke_protocol(error: &peer::Error) {
    assert!(error.is_boot_failed(), "{error}");
    assert!(!error.is_timeout(), "{error}");
    let reason = error.down_reason();
    assert!(matches!(reason, Some(Reason::Protocol(_))), "{error}");
    says(error, &["broke the protocol", "sh -c"]);
}

#[peer_test(nodes = 1)]
async fn an_executable_that_prints_garbage_where_frames_belong(nodes: Nodes) {
    for (garbage, expected) in GARBAGE {
        // With and without a pause, so that the garbage arrives after the magic bytes or together
        // with them.
        for pause in ["", "sleep 0.01; "] {
            let script = format!(
                "printf '{MAGIC}'; {pause}printf '{garbage}'; echo last words >&2; exec sleep 1000"
            );
            let error = boot_error(&script).await;
            assert_broke_protocol(&error);
            says(&error, expected);
        }
    }
    goes_on(&nodes[0]).await;
}

#[peer_test]
async fn garbage_and_its_magic_in_one_write() {
    // Nothing follows that would wake the origin again.
    let script = format!(r"printf '{MAGIC}\377\377\377\377'; exec sleep 1000");
    let error = boot_error(&script).await;
    assert_broke_protocol(&error);
    says(&error, &["4294967295"]);
}

#[peer_test(nodes = 1)]
async fn a_frame_that_is_cut_off(nodes: Nodes) {
    for frame in [r"\000\000", r"\000\000\000\100\000\001cut off", ""] {
        let error = boot_error(&format!("printf '{MAGIC}{frame}'; exit 7")).await;
        assert_boot_failed(&error, &Reason::Exited(7));
        says(&error, &[&Reason::Exited(7).to_string()]);
    }
    goes_on(&nodes[0]).await;
}

#[peer_test(nodes = 1)]
async fn text_before_the_protocol_belongs_to_the_console(nodes: Nodes) {
    let error = boot_error(r"printf 'banner \000\377peer-'; echo; exit 3").await;
    assert_boot_failed(&error, &Reason::Exited(3));
    says(&error, &["| banner \\0\u{fffd}peer-"]);
    goes_on(&nodes[0]).await;
}

/// An end of the control connection.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
enum Side {
    Origin,
    Node,
}

/// The side that reads from a pipe of this node, or `None` if the descriptor has been closed.
fn reader_of(descriptor: &str) -> Option<Side> {
    let info = fs::read_to_string(format!("/proc/self/fdinfo/{descriptor}")).ok()?;
    let flags = info.lines().find(|line| line.starts_with("flags:"))?;
    // The flags are octal, and `O_WRONLY` is 1.
    if flags.ends_with('1') {
        Some(Side::Origin)
    } else {
        Some(Side::Node)
    }
}

/// Writes garbage into the control connection, bypassing the runtime. The connection consists of
/// the pipes that are not standard I/O.
#[remote]
fn write_garbage_to(reader: Side) {
    let stdio = [0, 1, 2].map(|fd| fs::read_link(format!("/proc/self/fd/{fd}")).unwrap());
    for descriptor in fs::read_dir("/proc/self/fd").unwrap().flatten() {
        let Ok(target) = fs::read_link(descriptor.path()) else {
            continue;
        };
        let is_pipe = target.to_string_lossy().starts_with("pipe:");
        if !is_pipe || stdio.contains(&target) {
            continue;
        }

        if reader_of(descriptor.file_name().to_str().unwrap()) == Some(reader) {
            // Either end of a pipe can be reopened for writing. If that fails, the call of this
            // function times out.
            let _ = fs::write(descriptor.path(), [0xff; 64]);
        }
    }
    block_thread();
}

#[peer_test(nodes = 1)]
async fn garbage_on_an_open_connection_kills_the_node_and_is_reported(
    nodes: Nodes,
) -> peer::Result {
    for reader in [Side::Origin, Side::Node] {
        let lifeline = Lifeline::new();
        let peer = ct_peer!().await?;
        peer.call(hold_lifeline, (lifeline.port(),)).await?;
        let held = lifeline.held();

        let call = peer.call(write_garbage_to, (reader,)).timeout(DEADLINE);
        let error = call.await.unwrap_err();
        assert!(error.is_noconnection(), "{error}");
        match (reader, gone(&peer).await) {
            (Side::Origin, Reason::Protocol(what)) => says(what, &["limit of 67108864"]),
            // A node that gets garbage from its origin kills itself and its process group.
            (Side::Node, Reason::Killed(9)) => {}
            (reader, reason) => panic!("{reader:?}: {reason}"),
        }
        held.ended();
    }
    goes_on(&nodes[0]).await;
    Ok(())
}
