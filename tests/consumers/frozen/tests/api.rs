//! The functions, types and macros of the default features at 977579c.

use std::ffi::OsString;
use std::net::Ipv4Addr;

use peer::prelude::*;
use peer::{
    node, Address, Barrier, BootNotice, BootNotices, BootNotify, Call, Entered, EnvValue, Error, Exec, Failure,
    InvalidHost, Line, LinePattern, LineWait, Look, Mailbox, Recipient, RemoteFn, RemotePanic, Scope, Start, Stop,
    UNLIMITED,
};

const LONG: Duration = Duration::from_secs(30);

#[remote]
fn divide(a: u32, b: u32) -> u32 {
    a / b
}

#[remote]
fn parse(text: String) -> peer::Result<u8> {
    Ok(text.parse()?)
}

#[remote]
fn identity() -> (bool, String, Vec<OsString>, Option<String>) {
    (node::is_node(), node::name(), node::args(), std::env::var("MODE").ok())
}

#[remote]
async fn answer(to: Address<u32>) {
    to.send(mailbox::<u32>("in").recv().await.unwrap() + 1);
    let origin: node::Origin = node::origin().unwrap();
    origin.send("names", origin.name());
}

#[remote]
fn meet() {
    barrier("nodes").among_nodes().wait().unwrap();
    barrier("all").parties(3).wait().unwrap();
}

#[remote]
fn give_up() {
    node::halt(3)
}

fn generic<F: RemoteFn<A, M>, A, M>(peer: &Peer, function: F, args: A) -> Call<F::Output> {
    peer.call(function, args)
}

async fn found<L: Look + Clone>(value: L) -> Result<L::Found, Error> {
    eventually(LONG, || std::future::ready(value.clone())).await
}

#[peer_test(nodes = 2, own_dirs, timetrap = "2m", leaks = "fail", crashes = "fail", weight = 2, retries = 0)]
async fn calls_and_errors(nodes: Nodes) -> peer::Result {
    assert_eq!(generic(&nodes[0], divide, (6, 2)).timeout(UNLIMITED).await?, 3);
    assert_eq!(nodes.call_all(divide, (6, 3)).await?, [2, 2]);
    assert!(nodes
        .try_call_all(parse, ("x".to_owned(),))
        .await
        .iter()
        .all(|one| one.as_ref().is_err_and(Error::is_returned)));
    assert!(nodes[0].apply::<u32, _>("api", "divide", ("x",)).await.unwrap_err().is_badarg());
    let error = nodes[0].call(divide, (1, 0)).timeout(LONG).await.unwrap_err();
    let panic: &RemotePanic = error.panic().unwrap();
    assert!(error.is_panic() && panic.location().contains("api.rs") && error.node() == Some(&*nodes[0].node()));
    let others: [fn(&Error) -> bool; 12] = [
        Error::is_timeout,
        Error::is_undef,
        Error::is_bad_option,
        Error::is_name_in_use,
        Error::is_not_available,
        Error::is_noconnection,
        Error::is_noproc,
        Error::is_boot_failed,
        Error::is_too_large,
        Error::is_codec,
        Error::is_noscope,
        Error::is_barrier,
    ];
    assert!(!others.iter().any(|is| is(&error)));
    let failure = Failure::from(error.clone());
    assert!(failure.location().file().ends_with("api.rs") && failure.error().is::<Error>());
    for node in nodes {
        assert_eq!(node.call(give_up, ()).await.unwrap_err().down_reason(), Some(&Reason::Exited(3)));
    }
    Ok(())
}

#[peer::test(nodes = 2, connection = "tcp", flavor = "multi_thread", worker_threads = 2, repeat = 2, crate = "peer")]
async fn messages_and_barriers(nodes: Nodes) -> peer::Result {
    let answers: Mailbox<u32> = mailbox("answers");
    nodes[0].cast(answer, (answers.address(),));
    nodes[0].send(Recipient::from("in"), 1_u32);
    assert_eq!((answers.name(), answers.recv_within(LONG).await?), ("answers", 2));
    assert!(mailbox::<String>("names").recv().await?.contains('@'));
    nodes.iter().for_each(|node| node.cast(meet, ()));
    let all: Barrier = nodes[0].barrier("all");
    Ok(all.parties(3).timeout(LONG).await?)
}

async fn prepare(node: Peer, rank: usize) -> peer::Result {
    assert_eq!(rank, 0);
    assert_eq!(node.call(identity, ()).await?, (true, node.node(), vec!["-n".into(), "7".into()], Some("a".into())));
    Ok(())
}

#[peer_test(nodes = 1, each = prepare, args = ["-n", 7], env = [("MODE", "a")], on = Host::here(), peer_down = "continue",
    shutdown = Shutdown::HaltWithin(LONG), wait_boot = WaitBoot::For(LONG), exclusive)]
async fn faults(nodes: Nodes) -> peer::Result {
    let before: Option<u32> = nodes[0].os_pid();
    nodes[0].pause().await?;
    nodes[0].resume().await?;
    nodes[0].kill().await?;
    assert_eq!(nodes[0].state(), PeerState::Down(Reason::Killed(9)));
    nodes[0].restart().await?;
    assert_ne!(nodes[0].os_pid(), before);
    nodes[0].signal(Signal::Term)?;
    assert_eq!(nodes[0].gone().await, Reason::Killed(15));
    Ok(())
}

#[peer_test]
async fn starts() -> peer::Result {
    let (name, file, mut notices) = (ct_peer_name!(), priv_dir()?.join("seed"), BootNotices::new());
    std::fs::write(&file, "7")?;
    let options = StartOptions::new()
        .name(&name)
        .host("db.test")
        .longnames(true)
        .peer_down(PeerDown::Crash)
        .connection(Connection::TcpAt(Ipv4Addr::LOCALHOST.into(), free_port()?))
        .detached(true)
        .frame_limit(1 << 20)
        .env([("A", EnvValue::Remove), ("B", EnvValue::Set("b".into()))])
        .own_dir(true)
        .files([&file])
        .post_process_args(|args| [args, vec!["last".into()]].concat())
        .wait_boot(notices.tagged("db"));
    let start: Start = peer::start_link(options);
    let peer = start.await?;
    let BootNotice { tag, .. } = notices.recv().await?;
    assert!(tag == "db" && notices.recv_within(Duration::ZERO).await.is_err());
    assert_eq!((peer.name(), peer.node()), (&*name, format!("{name}@db.test")));
    assert!(peer.command_line().ends_with(&["last".into()]) && peer.options().to_string().contains("own_dir"));
    assert!(priv_dir()?.join(&name).join("seed").exists());
    for other in [ct_peer!(), ct_peer!(["-v"]), peer::start(()), peer::start(vec!["-v"]), peer::start(["-v"])] {
        let stop: Stop = other.await?.stop();
        stop.await?;
    }
    assert!(ct_peer_name!("case").contains("case") && peer::random_name("db").starts_with("db"));
    Ok(())
}

#[peer_test(exec = env!("CARGO_BIN_EXE_frozen"), versions("self", "self"))]
async fn releases(nodes: Nodes) -> peer::Result {
    let third = ct_peer!({ exec: env!("CARGO_BIN_EXE_frozen") }, "self").await?;
    assert_eq!((nodes.len(), third.state()), (2, PeerState::Running));
    Ok(())
}

#[peer_test]
async fn programs() -> peer::Result {
    let script = Exec::from(("sh", ["-c", "echo up >&2; exec cat"]));
    let cat = ct_peer!({ program: script, ready: Ready::Line("up"), input: Input::Fed, separate_stderr: true, current_dir: "/" }).await?;
    let line: Line = cat.next_line().await?;
    assert!(line == "up" && line.is_stderr() && line.time() < UNLIMITED);
    let echoed: LineWait = cat.wait_for_line(LinePattern::from(|line: &str| line.starts_with("\x1b[1m"))).from_now();
    cat.input("\x1b[1mbold\n")?;
    assert_eq!(echoed.timeout(LONG).await?.text(), "\x1b[1mbold");
    cat.end_input()?;
    cat.gone().await;
    assert!(cat.exit_status().unwrap().success() && cat.output().len() == 2);
    Ok(())
}

#[peer_test(nodes = 2, everywhere)]
async fn ranks(rank: Rank) -> peer::Result {
    assert_eq!((rank.size(), rank.name()), (2, &*rank.names()[rank.rank()]));
    rank.send(1 - rank.rank(), "in", rank.rank());
    assert_eq!(rank.mailbox::<usize>("in").recv().await?, 1 - rank.rank());
    Ok(rank.barrier("done").await?)
}

#[peer_test]
async fn scopes() -> peer::Result {
    let scope: Scope = peer::scope().unwrap();
    let there = std::thread::spawn(move || {
        let _entered: Entered = scope.enter();
        priv_dir()
    });
    assert_eq!(there.join().unwrap()?, priv_dir()?);
    found(true).await?;
    assert_eq!((found(Some(1)).await?, found(Ok::<_, String>(2)).await?), (1, 2));
    let (_node, _never) = (node::enter(), node::stopping());
    peer::comment("a comment");
    Ok(())
}

#[test]
fn values() {
    let ready =
        [Ready::Spawned, Ready::Tcp(7), Ready::TcpAt([127, 0, 0, 2], 7), Ready::File("f"), Ready::Probe("true")];
    assert_eq!(ready.iter().filter(|ready| **ready == Ready::default()).count(), 1);
    let hosts = [
        Host::placed(),
        Host::ssh("a").args(["-4"]),
        Host::docker("a"),
        Host::podman("a"),
        Host::srun(["-N1"]),
        Host::kubectl("a"),
        Host::command("env"),
    ];
    assert!(hosts.iter().all(|host| !host.to_string().is_empty()));
    let invalid: InvalidHost = "ftp:a".parse::<Host>().unwrap_err();
    assert!(invalid.to_string().contains("ftp"));
    let signals = [Signal::Hup, Signal::Int, Signal::Quit, Signal::Kill, Signal::Usr1, Signal::Usr2];
    assert!(signals.iter().all(|signal| signal.to_string().starts_with("SIG")));
    let reasons = [
        Reason::Stopped,
        Reason::ScopeEnded,
        Reason::ConnectionClosed,
        Reason::Silent,
        Reason::KeeperLost,
        Reason::NoNode,
        Reason::BootTimeout,
        Reason::Protocol("a".into()),
        Reason::HostLost("a".into()),
        Reason::Unheard("a".into()),
    ];
    assert!(reasons.iter().all(|reason| !reason.to_string().is_empty()));
}

/// A new variant breaks these patterns.
fn _exhaustive(
    state: PeerState,
    down: PeerDown,
    input: Input,
    wait: WaitBoot,
    shutdown: Shutdown,
) -> Option<BootNotify> {
    let (PeerState::Booting | PeerState::Running | PeerState::Down(_)) = state;
    let (PeerDown::Stop | PeerDown::Continue | PeerDown::Crash) = down;
    let (Input::Empty | Input::Fed) = input;
    let _ = matches!(shutdown, Shutdown::Close | Shutdown::Halt | Shutdown::Graceful(_) | Shutdown::Signal(_, _));
    match wait {
        WaitBoot::Notify(notify) => Some(notify),
        WaitBoot::For(_) | WaitBoot::No => None,
    }
}
