//! A suite of some forty tests that knows nothing of hosts. It runs here, and by `PEER_PLACEMENT`
//! on each kind of host.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;

use peer::prelude::*;
use peer::{Address, Rank};
use support::server;

#[remote]
fn add(a: u64, b: u64) -> u64 {
    a + b
}

#[remote]
async fn add_later(a: u64, b: u64) -> u64 {
    tokio::task::yield_now().await;
    a + b
}

#[remote]
fn parse(text: String) -> peer::Result<u16> {
    Ok(text.parse()?)
}

#[remote]
fn crash() {
    std::process::abort()
}

#[remote]
fn refuse() {
    panic!("no quorum")
}

#[remote]
async fn never() {
    std::future::pending().await
}

#[remote]
fn leave(status: i32) {
    #[expect(clippy::disallowed_methods, reason = "the test is about this")]
    std::process::exit(status)
}

#[remote]
fn print(lines: u32) {
    (0..lines).for_each(|line| println!("line {line}"));
}

#[remote]
fn ask() -> String {
    std::io::stdin().lines().next().unwrap().unwrap()
}

static STORE: Mutex<Vec<String>> = Mutex::new(Vec::new());

#[remote]
fn store(row: String) -> usize {
    let mut store = STORE.lock().unwrap();
    store.push(row);
    store.len()
}

mod calls {
    use super::*;

    #[peer_test(nodes = 1)]
    async fn answer(nodes: Nodes) -> peer::Result {
        assert_eq!(nodes[0].call(add, (2, 3)).await?, 5);
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn answer_later(nodes: Nodes) -> peer::Result {
        assert_eq!(nodes[0].call(add_later, (2, 3)).await?, 5);
        Ok(())
    }

    #[peer_test(nodes = 3)]
    async fn reach_all(nodes: Nodes) -> peer::Result {
        assert_eq!(nodes.call_all(add, (2, 3)).await?, [5, 5, 5]);
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn return_errors(nodes: Nodes) -> peer::Result {
        let error = nodes[0]
            .call(parse, ("http".to_owned(),))
            .await
            .unwrap_err();
        assert!(
            error.is_returned() && error.to_string().contains("invalid digit"),
            "{error}"
        );
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn return_panics(nodes: Nodes) -> peer::Result {
        let error = nodes[0].call(refuse, ()).await.unwrap_err();
        assert!(
            error.is_panic() && error.to_string().contains("placed_suite.rs"),
            "{error}"
        );
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn time_out(nodes: Nodes) {
        let error = nodes[0]
            .call(never, ())
            .timeout(Duration::from_millis(50))
            .await
            .unwrap_err();
        assert!(error.is_timeout(), "{error}");
    }

    #[peer_test(nodes = 1, connection = "tcp")]
    async fn use_tcp(nodes: Nodes) -> peer::Result {
        assert_eq!(nodes[0].call(add, (2, 3)).await?, 5);
        Ok(())
    }

    #[peer_test]
    async fn reach_a_server() -> peer::Result {
        let server =
            ct_peer!({ on: Host::placed(), exec: server(), args: ["--port", "0"] }).await?;
        assert_eq!(server.apply::<usize, _>("server", "rows", ()).await?, 0);
        Ok(())
    }

    #[peer_test(nodes = 2)]
    async fn keep_the_state_of_each_node(nodes: Nodes) -> peer::Result {
        assert_eq!(nodes[0].call(store, ("a".to_owned(),)).await?, 1);
        assert_eq!(nodes[0].call(store, ("b".to_owned(),)).await?, 2);
        assert_eq!(nodes[1].call(store, ("a".to_owned(),)).await?, 1);
        Ok(())
    }
}

mod faults {
    use super::*;

    #[peer_test(nodes = 2)]
    async fn kill(nodes: Nodes) -> peer::Result {
        nodes[0].kill().await?;
        assert_eq!(nodes[0].gone().await, Reason::Killed(9));
        assert_eq!(nodes[1].call(add, (2, 3)).await?, 5);
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn restart(nodes: Nodes) -> peer::Result {
        nodes[0].call(store, ("a".to_owned(),)).await?;
        nodes[0].restart().await?;
        assert_eq!(nodes[0].call(store, ("a".to_owned(),)).await?, 1);
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn pause(nodes: Nodes) -> peer::Result {
        nodes[0].pause().await?;
        assert!(
            nodes[0]
                .call(add, (2, 3))
                .timeout(Duration::from_millis(50))
                .await
                .unwrap_err()
                .is_timeout()
        );
        nodes[0].resume().await?;
        assert_eq!(nodes[0].call(add, (2, 3)).await?, 5);
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn stop(nodes: Nodes) -> peer::Result {
        nodes[0].stop().await?;
        assert_eq!(nodes[0].state(), PeerState::Down(Reason::Stopped));
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn exit(nodes: Nodes) {
        let error = nodes[0].call(leave, (3,)).await.unwrap_err();
        assert_eq!(error.down_reason(), Some(&Reason::Exited(3)));
    }

    #[peer_test(nodes = 1)]
    async fn abort(nodes: Nodes) {
        let error = nodes[0].call(crash, ()).await.unwrap_err();
        assert_eq!(error.down_reason(), Some(&Reason::Killed(6)));
    }

    #[peer_test(nodes = 1)]
    async fn signal(nodes: Nodes) -> peer::Result {
        nodes[0].signal(Signal::Term)?;
        assert_eq!(nodes[0].gone().await, Reason::Killed(15));
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn crash_in_a_cast(nodes: Nodes) {
        nodes[0].cast(crash, ());
        assert_eq!(nodes[0].gone().await, Reason::Killed(6));
    }
}

mod barriers {
    use super::*;

    #[remote]
    async fn meet() -> peer::Result<()> {
        Ok(peer::barrier("met").await?)
    }

    #[remote]
    async fn meet_one() -> peer::Result<()> {
        Ok(peer::barrier("pair").parties(2).await?)
    }

    #[peer_test(nodes = 3)]
    async fn hold_all(nodes: Nodes) -> peer::Result {
        let mut met = tokio::task::JoinSet::new();
        nodes
            .iter()
            .for_each(|node| drop(met.spawn(node.call(meet, ()))));
        let early = tokio::time::timeout(Duration::from_millis(500), met.join_next()).await;
        assert!(
            early.is_err(),
            "a node has passed before the test arrived: {early:?}"
        );
        peer::barrier("met").await?;
        while let Some(met) = met.join_next().await {
            met??;
        }
        Ok(())
    }

    #[peer_test(nodes = 2)]
    async fn time_out(nodes: Nodes) {
        let error = peer::barrier("met")
            .timeout(Duration::from_millis(50))
            .await
            .unwrap_err();
        assert!(
            error.is_timeout() && error.to_string().contains(nodes[1].name()),
            "{error}"
        );
    }

    #[peer_test(nodes = 2)]
    async fn are_enough_for_two(nodes: Nodes) -> peer::Result {
        for node in &nodes {
            tokio::try_join!(node.call(meet_one, ()), async {
                peer::barrier("pair").parties(2).await
            })?;
        }
        Ok(())
    }
}

mod ranks {
    use super::*;

    #[peer_test(nodes = 3, everywhere)]
    async fn know_each_other(rank: Rank) -> peer::Result {
        let leader = rank.mailbox::<String>("leader");
        if rank.rank() == 0 {
            (0..rank.size()).for_each(|to| rank.send(to, "leader", rank.name()));
        }
        assert_eq!(leader.recv().await?, rank.names()[0]);
        rank.barrier("elected").await?;
        Ok(())
    }

    #[peer_test(nodes = 2, everywhere)]
    async fn have_processes_of_their_own(rank: Rank) -> peer::Result {
        assert_eq!(store(rank.name().to_owned()), 1);
        rank.barrier("stored").await?;
        assert_eq!(store(rank.name().to_owned()), 2);
        Ok(())
    }

    #[peer_test(nodes = 2, everywhere)]
    #[ignore = "run by `placed` on each host: a rank fails"]
    async fn fail(rank: Rank) -> peer::Result {
        assert_eq!(rank.rank(), 0, "no quorum");
        rank.barrier("never").await?;
        Ok(())
    }
}

mod output {
    use super::*;

    #[peer_test(nodes = 1)]
    async fn is_kept(nodes: Nodes) -> peer::Result {
        nodes[0].call(print, (100,)).await?;
        assert_eq!(nodes[0].wait_for_line("line 99").await?, "line 99");
        assert_eq!(nodes[0].output().len(), 100);
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn comes_line_by_line(nodes: Nodes) -> peer::Result {
        nodes[0].call(print, (3,)).await?;
        for line in 0..3 {
            assert_eq!(nodes[0].next_line().await?, *format!("line {line}"));
        }
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn is_complete_after_the_end(nodes: Nodes) -> peer::Result {
        nodes[0].call(print, (20_000,)).await?;
        nodes[0].kill().await?;
        assert_eq!(nodes[0].output().len(), 20_000);
        Ok(())
    }

    #[peer_test]
    async fn answers_input() -> peer::Result {
        let peer = ct_peer!({ input: Input::Fed }).await?;
        peer.input("yes\n")?;
        assert_eq!(peer.call(ask, ()).await?, "yes");
        Ok(())
    }

    #[peer_test(nodes = 1)]
    #[ignore = "run by `placed` on each host: a report shows the output"]
    async fn is_reported(nodes: Nodes) -> peer::Result {
        nodes[0].call(print, (3,)).await?;
        panic!("a row is missing")
    }
}

mod places {
    use super::*;

    #[remote]
    fn write_and_read(text: String) -> String {
        let file = priv_dir().unwrap().join("data");
        std::fs::write(&file, text).unwrap();
        std::fs::read_to_string(file).unwrap()
    }

    #[remote]
    fn append(text: String) -> String {
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open("log")
            .unwrap();
        write!(file, "{text}").unwrap();
        std::fs::read_to_string("log").unwrap()
    }

    #[remote]
    fn serve() -> u16 {
        let port = free_port().unwrap();
        let listener = TcpListener::bind(("127.0.0.1", port)).unwrap();
        std::thread::spawn(move || listener.accept().unwrap().0.write_all(b"hello").unwrap());
        port
    }

    #[remote]
    fn connect(port: u16) -> String {
        let mut said = String::new();
        TcpStream::connect(("127.0.0.1", port))
            .unwrap()
            .read_to_string(&mut said)
            .unwrap();
        said
    }

    #[peer_test(nodes = 2)]
    async fn have_files(nodes: Nodes) -> peer::Result {
        assert_eq!(nodes[0].call(write_and_read, ("a".to_owned(),)).await?, "a");
        assert_eq!(nodes[1].call(write_and_read, ("b".to_owned(),)).await?, "b");
        Ok(())
    }

    #[peer_test(nodes = 1, own_dirs)]
    async fn outlive_a_restart(nodes: Nodes) -> peer::Result {
        assert_eq!(nodes[0].call(append, ("a".to_owned(),)).await?, "a");
        nodes[0].kill().await?;
        nodes[0].restart().await?;
        assert_eq!(nodes[0].call(append, ("b".to_owned(),)).await?, "ab");
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn have_ports(nodes: Nodes) -> peer::Result {
        let port = nodes[0].call(serve, ()).await?;
        assert_eq!(nodes[0].call(connect, (port,)).await?, "hello");
        Ok(())
    }

    #[peer_test]
    async fn have_arguments_and_variables() -> peer::Result {
        #[remote]
        fn both() -> (Vec<std::ffi::OsString>, Option<String>) {
            (peer::node::args(), std::env::var("COLOUR").ok())
        }
        let peer = ct_peer!({ args: ["--shard", "a b"], env: [("COLOUR", "red")] }).await?;
        let (args, colour) = peer.call(both, ()).await?;
        assert_eq!(
            (args, colour.as_deref()),
            (vec!["--shard".into(), "a b".into()], Some("red"))
        );
        Ok(())
    }
}

mod mailboxes {
    use super::*;

    #[remote]
    fn report(to: Address<u64>) {
        (0..3).for_each(|n| to.send(n));
    }

    #[remote]
    async fn receive() -> peer::Result<String> {
        Ok(mailbox::<String>("inbox").recv().await?)
    }

    #[peer_test(nodes = 1)]
    async fn receive_from_nodes(nodes: Nodes) -> peer::Result {
        let reports = mailbox::<u64>("reports");
        nodes[0]
            .call(super::mailboxes::report, (reports.address(),))
            .await?;
        for n in 0..3 {
            assert_eq!(reports.recv().await?, n);
        }
        Ok(())
    }

    #[peer_test(nodes = 1)]
    async fn of_nodes_receive(nodes: Nodes) -> peer::Result {
        nodes[0].send("inbox", "hello".to_owned());
        assert_eq!(nodes[0].call(super::mailboxes::receive, ()).await?, "hello");
        Ok(())
    }

    #[remote]
    fn count_up(sender: usize, count: u64, to: Address<(usize, u64)>) {
        for number in 0..count {
            to.send((sender, number));
        }
    }

    #[peer_test(nodes = 2)]
    async fn receive_in_order(nodes: Nodes) -> peer::Result {
        const COUNT: u64 = 100;
        let reports = mailbox::<(usize, u64)>("reports");
        for (sender, node) in nodes.iter().enumerate() {
            node.cast(count_up, (sender, COUNT, reports.address()));
        }

        // The messages of the two nodes may interleave, but those of each node keep their order.
        let mut expected = [0, 0];
        while expected != [COUNT, COUNT] {
            let (sender, number) = reports.recv().await?;
            assert_eq!(number, expected[sender], "from node {sender}");
            expected[sender] += 1;
        }
        Ok(())
    }
}

#[peer_group]
mod grouped {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Peer> {
        Ok(ct_peer!().await?)
    }

    #[init_per_testcase]
    async fn init_per_testcase(store: &Peer) -> peer::Result<usize> {
        Ok(store.call(super::store, ("row".to_owned(),)).await?)
    }

    #[peer_test]
    async fn share_a_node(store: &Peer) -> peer::Result {
        assert!(store.call(super::store, ("row".to_owned(),)).await? > 1);
        Ok(())
    }

    #[peer_test]
    async fn have_rows(rows: &usize) {
        assert!(*rows > 0);
    }

    #[peer_test(nodes = 1)]
    async fn have_nodes_beside_it(store: &Peer, nodes: Nodes) -> peer::Result {
        assert_eq!(nodes[0].call(super::store, ("row".to_owned(),)).await?, 1);
        assert!(store.call(super::store, ("row".to_owned(),)).await? > 1);
        Ok(())
    }

    #[end_per_group]
    async fn end_per_group(store: &Peer) -> peer::Result {
        assert_eq!(store.state(), PeerState::Running);
        Ok(())
    }
}

mod failures {
    use super::*;

    #[peer_test(nodes = 1)]
    #[ignore = "run by `placed` on each host: a call fails"]
    async fn of_a_call(nodes: Nodes) -> peer::Result {
        nodes[0].call(refuse, ()).await?;
        Ok(())
    }

    #[peer_test(nodes = 1, timetrap = "1s")]
    #[ignore = "run by `placed` on each host: it takes too long"]
    async fn of_time(nodes: Nodes) -> peer::Result {
        nodes[0].call(never, ()).await?;
        Ok(())
    }

    #[peer_test]
    #[ignore = "run by `placed` on each host: it is skipped"]
    async fn to_run() {
        skip("there is no license")
    }
}
