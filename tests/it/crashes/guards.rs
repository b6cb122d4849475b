//! A `PeerGuard` ends its peer, and gives the same verdicts in every build.

use std::process::Command;

use peer::PeerGuard;
use peer::prelude::*;
use support::installed::installed;
use support::warnings::warnings;
use support::{Folder, Harness, command, run, says, test_name};

#[peer_test(strict)]
async fn a_guard_ends_the_current_process_of_its_peer() -> peer::Result {
    let node = ct_peer!().await?;
    let guard = PeerGuard::new(node.clone());
    guard.restart().await?;
    drop(guard);
    assert_eq!(node.state(), PeerState::Down(Reason::Stopped));

    node.restart().await?;
    drop(PeerGuard::killing(node.clone()));
    assert_eq!(node.state(), PeerState::Down(Reason::Killed(9)));

    drop(PeerGuard::new(node.clone()));
    assert_eq!(node.state(), PeerState::Down(Reason::Killed(9)));
    Ok(())
}

#[peer_test]
fn a_guard_excuses_the_exit_of_a_follower_in_a_stripped_executable() {
    let folder = Folder::new();
    let stripped = folder.path("stripped");
    let mut strip = Command::new(installed("strip", "binutils"));
    strip.arg(Harness::Libtest.executable());
    run(strip.arg("-o").arg(&stripped)).passed();

    let name = test_name(module_path!(), "ends_the_leader_first");
    let mut subject = command(stripped);
    subject.args(Harness::Libtest.arguments(&name));
    let status = Reason::Exited(3).to_string();

    for guard in ["stopping guard", "killing guard"] {
        let text = run(subject.env("END", guard)).passed().text();
        says(warnings(&text).concat(), &["(stop)", &status]);
    }
    run(subject.env("END", "call")).failed().says(&[&status]);
}
