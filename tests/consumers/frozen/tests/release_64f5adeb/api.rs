//! The functions, types and macro arguments of the default features.

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use peer::prelude::*;
use peer::{node, BootNotice, Crashes, EnvValue, Error, Line, Member, TestStatus};

use crate::support::LONG;

#[remote]
fn identity() -> (Vec<OsString>, Option<String>) {
    (node::args(), std::env::var("MODE").ok())
}

#[remote]
fn address(port: u16) -> (IpAddr, SocketAddr) {
    (node::ip(), node::addr(port))
}

#[remote]
fn give_up() {
    node::halt(3)
}

fn members(member: &Member) -> String {
    let all = member.all().map(|other: Member| other.addr(other.port("raft")));
    all.map(|address: SocketAddr| address.to_string()).collect::<Vec<_>>().join(",")
}

#[peer_test(nodes = 2, own_dirs, ports = ["client", "raft"], timetrap = "1m30s",
    args = |node| [node.rank(), node.ip(), node.port("client"), members(node)],
    env = |node: &Member| { let rank: usize = node.rank(); [("MODE", rank.to_string())] })]
async fn options_of_each_member(nodes: Nodes) -> peer::Result {
    let members: Vec<String> = nodes.iter().map(|node| node.addr(node.port("raft")).to_string()).collect();
    let seen: Vec<_> = nodes.call_all_within(LONG, identity, ()).await?;
    let addresses: Vec<Result<_, Error>> = nodes.try_call_all_within(LONG, address, (7,)).await;
    for (rank, node) in nodes.iter().enumerate() {
        let (ip, port): (IpAddr, u16) = (node.ip(), node.port("client"));
        let args = [rank.to_string(), ip.to_string(), port.to_string(), members.join(",")];
        assert_eq!(seen[rank], (args.map(OsString::from).to_vec(), Some(rank.to_string())));
        assert_eq!(addresses[rank].clone()?, (ip, node.addr(7)));
        let directory: Result<PathBuf, Error> = node.priv_dir();
        assert!(directory?.is_dir());
    }
    Ok(())
}

#[peer_test(nodes = 1, program = ("sh", ["-c", "printf '\\033[1mup\\033[0m\\n'; exec cat Cargo.toml -"]),
    ready = Ready::Line("up"), own_dirs, files = [concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml")],
    input = Input::Fed, timetrap = "90 s")]
async fn programs_as_nodes(nodes: Nodes) -> peer::Result {
    let line: Line = nodes[0].next_line().await?;
    let plain: String = line.plain_text();
    assert!(plain == "up" && line.text() != plain);
    nodes[0].input("echoed\n")?;
    nodes[0].wait_for_line("[package]").timeout(LONG).await?;
    nodes[0].wait_for_line("echoed").timeout(LONG).await?;
    Ok(())
}

#[peer_test(nodes = 1, own_dirs, program = |_| "cat", ready = |_| Ready::Spawned, input = |_| Input::Fed,
    files = |_| [std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml").canonicalize()?],
    on = |_| Host::here(), peer_down = |_| PeerDown::Continue, shutdown = |_| Shutdown::Halt,
    wait_boot = |_| WaitBoot::For(LONG), timetrap = "90.5")]
async fn every_option_takes_a_closure(nodes: Nodes) -> peer::Result {
    assert!(nodes[0].priv_dir()?.join("Cargo.toml").exists());
    Ok(())
}

#[peer_test(nodes = 1, exec = |_| env!("CARGO_BIN_EXE_frozen"), ready = Ready::Line("serving"), timetrap = "1.5min")]
async fn a_server_has_a_ready_line(nodes: Nodes) {
    assert_eq!(nodes[0].state(), PeerState::Running);
}

#[peer_test(timetrap = "no")]
async fn options_that_append() -> peer::Result {
    let options = StartOptions::new().args(["a"]).arg("b").env_var("MODE", "c").env_var("OTHER", EnvValue::Remove);
    let built = peer::start_link(options.ports([("client", 7)]).crashes(Crashes::Fail)).await?;
    let written = ct_peer!({
        arg: "a", arg: "b", env_var: ("MODE", "c"), env_var: ("OTHER", "d"), ports: [("client", 7)], crashes: "fail"
    });
    for node in [built, written.await?] {
        assert_eq!(node.call(identity, ()).timeout(LONG).await?, (vec!["a".into(), "b".into()], Some("c".into())));
        assert_eq!(node.port("client"), 7);
    }
    Ok(())
}

/// The test passes although it does not observe the crashes.
#[peer_test(nodes = 1, peer_down = "continue", crashes = "ignore")]
async fn expected_crashes(nodes: Nodes) -> peer::Result {
    let others = [ct_peer!({ crashes: "report" }).await?, ct_peer!({ crashes: "ignore" }).await?];
    nodes.iter().chain(&others).for_each(|node| node.cast(give_up, ()));
    Ok(())
}

/// A new variant breaks this pattern.
fn _exhaustive(crashes: Crashes) {
    let (Crashes::Fail | Crashes::Report | Crashes::Ignore) = crashes;
}

fn _options() -> [StartOptions; 3] {
    [
        StartOptions::new().on(Host::here().timeout(LONG)).exec("a").release("self").shutdown(Shutdown::Close),
        StartOptions::new().connection(Connection::StandardIo),
        StartOptions::new().connection(Connection::Tcp(0)),
    ]
}

fn _notice(notice: BootNotice) -> (String, Result<String, Error>) {
    (notice.name, notice.outcome)
}

fn _status(status: TestStatus) -> Option<(String, Option<String>)> {
    match status {
        TestStatus::Failed { reason, place, .. } => Some((reason, place)),
        TestStatus::Passed => None,
        _ => unimplemented!(),
    }
}

#[peer_group(shuffle, repeat = 1, timetrap = "off", crate = "peer")]
mod other_spellings {
    use super::*;

    #[remote(crate = "peer")]
    fn nothing() {}

    #[init_per_testcase(crate = "peer")]
    async fn prepare() {}

    #[peer_test(
        nodes = 1,
        connection = "stdio",
        flavor = "current_thread",
        leaks = "report",
        crashes = "report",
        peer_down = "stop",
        timetrap = "1h"
    )]
    async fn defaults(nodes: Nodes) -> peer::Result {
        nodes[0].call(nothing, ()).timeout(LONG).await?;
        ct_peer!({ peer_down: "crash" }).await?.stop().await?;
        Ok(())
    }
}
