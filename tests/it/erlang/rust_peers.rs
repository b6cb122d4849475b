//! Rust nodes as peers of Erlang's `peer` module.

use std::ffi::OsString;
use std::path::PathBuf;

use peer::erlang::Erlang;
use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::{fixtures, says};

use super::{output_lines, script};

/// The executable of the Rust node.
pub(super) fn peer_node() -> PathBuf {
    fixtures::executable("peer_node")
}

/// Runs the Common Test suite that has the cases of OTP's own. `prefix` is empty, or a command that
/// reaches another Erlang.
pub(super) async fn run_otp_suite(prefix: &[OsString]) -> peer::Result {
    let mut command = prefix.to_vec();
    command.push(script("otp/run").into());
    command.push("/usr/lib/erlang".into());
    command.push(peer_node().into());
    let options = StartOptions::new()
        .program((&command[0], &command[1..]))
        .env([("CARGO_TARGET_DIR", peer::priv_dir()?)]);

    let suite = peer::start_link(options).await?;
    let reason = suite.gone().await;
    let lines = output_lines(&suite);
    let output = lines.join("\n");

    assert_eq!(reason, Reason::Exited(0), "{output}");
    let summary = lines.iter().find(|line| line.contains("TEST COMPLETE"));
    let summary = summary.ok_or(&*output)?;
    assert!(summary.contains(" 0 failed"), "{output}");
    assert!(!summary.contains(" 0 ok"), "{output}");

    // A case may need an option that an old release lacks. Any other skip must not pass unseen.
    let is_unexpected_skip =
        |line: &&String| line.starts_with("skipped ") && !line.contains("has no option");
    if let Some(skipped) = lines.iter().find(is_unexpected_skip) {
        skip_unavailable(format!("the suite {skipped}"));
    }
    Ok(())
}

#[peer_test(timetrap = "10m", leaks = "report")]
async fn rust_nodes_pass_the_cases_of_otp() -> peer::Result {
    installed("ct_run", "erlang-common-test");
    run_otp_suite(&[]).await
}

#[peer_test]
async fn a_crash_has_a_dump() -> peer::Result {
    installed("erl", "erlang-base");
    let origin = peer::start_link(StartOptions::new().erlang(Erlang::new())).await?;
    let executable = peer_node();
    let dump = peer::priv_dir()?.join("dump");

    // The node prints nothing, because OTP's control process crashes if it answers an I/O request
    // of a node that has ended.
    let crash = format!(
        r#"{{ok, P, _}} = peer:start(#{{exec => {executable:?}, connection => standard_io,
            peer_down => continue, args => ["-env", "ERL_CRASH_DUMP", {dump:?}]}}),
        peer:cast(P, peer_node, abort, []),
        (fun Wait() ->
            case peer:get_state(P) of {{down, _}} -> ok; _ -> timer:sleep(10), Wait() end
        end)()"#
    );
    let () = origin.eval(crash).await?;

    let dump = std::fs::read(dump)?;
    says(
        String::from_utf8_lossy(&dump),
        &["Slogan: killed by signal 06"],
    );
    Ok(origin.stop().await?)
}

/// A program that has the arguments of an OTP peer. It is ready when its `main` has printed.
fn program_with_peer_arguments() -> StartOptions {
    StartOptions::new()
        .program((peer_node(), ["-user", "peer", "--print", "mine"]))
        .ready(Ready::Line("mine"))
}

#[peer_test]
async fn a_program_with_such_arguments_stays_a_program() -> peer::Result {
    let program = peer::start_link(program_with_peer_arguments()).await?;
    Ok(program.kill().await?)
}

#[peer_test]
async fn peer_otp_is_a_switch() -> peer::Result {
    let start = |value| peer::start_link(program_with_peer_arguments().env([("PEER_OTP", value)]));

    for off in ["", "0", "Off"] {
        let program = start(off).await?;
        program.kill().await?;
    }

    // As an OTP peer, it prints through its origin, and ends with its standard input.
    assert!(start("Yes").await.unwrap_err().is_boot_failed());

    says(
        start("perhaps").await.unwrap_err(),
        &["PEER_OTP", "perhaps"],
    );
    Ok(())
}
