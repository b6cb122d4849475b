//! Objects come back when the nemesis or the final phase of a history restarts their node.

use std::future::pending;
use std::net::{TcpListener, TcpStream};

use peer::Remote;
use peer::history::{History, Registers};
use peer::nemesis::Fault;
use peer::prelude::*;
use support::histories::explanation;
use support::schedules::playing;
use support::stores::{Store, record_start, starts};
use support::{DEADLINE, SHORT, says};

const KILL: &str = "kill 0 for 1ms";

async fn open(node: &Peer, name: &str) -> peer::Result<Remote<Store>> {
    Ok(node.hold(name.to_owned(), Store::open).await?)
}

async fn play(nodes: &[Peer], lines: &str) -> peer::Result {
    playing(nodes, lines).run(Duration::ZERO, pending()).await
}

async fn is_there(store: &Remote<Store>) -> bool {
    match store.with((), async |_, ()| ()).await {
        Ok(()) => true,
        Err(error) if error.is_noconnection() => false,
        Err(error) => panic!("{error}"),
    }
}

async fn record_each(node: Peer, _rank: usize) -> peer::Result {
    node.call(|| record_start("each"), ()).await?;
    Ok(())
}

#[peer_test(nodes = 1, strict, each = record_each)]
async fn objects_come_back_after_each_and_in_the_order_of_their_making(
    nodes: Nodes,
) -> peer::Result {
    let later = nodes[0].hold("second".to_owned(), Store::open);
    let first = open(&nodes[0], "first").await?;
    let second = later.await?;
    let clone = first.clone();
    first.with((), async |store, ()| store.put("x", 7)).await?;

    play(&nodes, &format!("{KILL}\n{KILL}")).await?;

    assert_eq!(starts(&nodes[0]), ["each", "first", "second"].repeat(3));
    let value = clone.with_ref((), async |store, ()| store.get("x")).await?;
    assert_eq!(value, Some(7));
    assert!(is_there(&second).await);
    Ok(())
}

#[peer_test(nodes = 2, strict)]
async fn a_member_comes_back_with_its_rank(nodes: Nodes) -> peer::Result {
    let ranks = nodes.hold_all(10, async |me, n| Ok(n + me.rank())).await?;
    play(&nodes, "kill all for 1ms").await?;
    assert_eq!(ranks.with_all((), async |n, ()| *n).await?, [10, 11]);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn an_object_that_has_come_back_ends_with_its_handle(nodes: Nodes) -> peer::Result {
    struct Recorder;
    impl Drop for Recorder {
        fn drop(&mut self) {
            record_start("destructor").unwrap();
        }
    }

    let recorder = nodes[0].hold((), async |()| Ok(Recorder)).await?;
    play(&nodes, KILL).await?;
    drop(recorder);

    nodes[0].call(|| (), ()).await?;
    assert_eq!(starts(&nodes[0]), ["destructor"]);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn only_wanted_objects_come_back(nodes: Nodes) -> peer::Result {
    let old = open(&nodes[0], "old").await?;
    nodes[0].restart().await?;

    drop(open(&nodes[0], "dropped").await?);
    let released = open(&nodes[0], "released").await?;
    released.release().await?;
    let refuse = async |()| -> peer::Result { Err("locked".into()) };
    assert!(nodes[0].hold((), refuse).await.unwrap_err().is_returned());
    let _kept = open(&nodes[0], "kept").await?;

    play(&nodes, KILL).await?;
    let expected = ["old", "dropped", "released", "kept", "kept"];
    assert_eq!(starts(&nodes[0]), expected);
    assert!(!is_there(&old).await);
    Ok(())
}

async fn open_for_good(node: Peer, _rank: usize) -> peer::Result {
    std::mem::forget(open(&node, "by each").await?);
    Ok(())
}

#[peer_test(nodes = 1, strict, each = open_for_good)]
async fn an_object_of_each_is_not_started_twice(nodes: Nodes) -> peer::Result {
    play(&nodes, &format!("{KILL}\n{KILL}")).await?;
    assert_eq!(starts(&nodes[0]), ["by each"; 3]);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_test_that_makes_its_objects_again_starts_each_once(nodes: Nodes) -> peer::Result {
    let node = &nodes[0];
    let old = open(node, "store").await?;

    // This asks all the time, and so races with the nemesis.
    let replace_after_kill = async {
        node.gone().await;
        loop {
            match old.hold_again().await {
                Err(error) if error.is_noconnection() => tokio::task::yield_now().await,
                made => return peer::ok(made?),
            }
        }
    };
    let (new, ()) = tokio::try_join!(replace_after_kill, play(&nodes, KILL))?;
    drop(old);

    assert!(is_there(&new).await);
    assert_eq!(starts(node), ["store"; 2]);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn only_the_first_hold_again_returns_the_object_that_has_come_back(
    nodes: Nodes,
) -> peer::Result {
    let old = nodes[0].hold((), async |()| Ok(0)).await?;
    play(&nodes, KILL).await?;
    old.with((), async |n, ()| *n = 7).await?;

    let handles = [old.hold_again().await?, old.hold_again().await?];
    assert_eq!(handles.with_all((), async |n, ()| *n).await?, [7, 0]);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn an_error_of_the_start_function_fails_the_restart(nodes: Nodes) -> peer::Result {
    const FAILING_LINE: u32 = line!() + 3;
    async fn start((): ()) -> peer::Result {
        if record_start("store")? {
            Err("cannot read the log")?;
        }
        Ok(())
    }

    let _store = nodes[0].hold((), start).await?;
    let failure = play(&nodes, KILL).await.unwrap_err();
    let line = format!("objects.rs:{FAILING_LINE}:");
    says(failure, &[KILL, "cannot read the log", &line, "come back"]);
    assert_eq!(starts(&nodes[0]), ["store"; 2]);
    Ok(())
}

/// Makes a seed in node 0, and then a member in node 1 whose start fails without that seed.
async fn hold_seed_and_member(nodes: &Nodes) -> peer::Result<(Remote<TcpListener>, Remote<()>)> {
    let address = nodes[0].addr(free_port()?);
    let seed = nodes[0].hold((address, priv_dir()?), async |(address, shared)| {
        // After a restart, let the member come first.
        if record_start("seed")? {
            eventually(DEADLINE, async || shared.join("refused").exists()).await?;
        }
        Ok(TcpListener::bind(address)?)
    });
    let seed = seed.await?;

    let member = nodes[1].hold((address, priv_dir()?), async |(address, shared)| {
        record_start("member")?;
        let joined = TcpStream::connect(address);
        if joined.is_err() {
            std::fs::write(shared.join("refused"), "")?;
        }
        joined?;
        Ok(())
    });
    Ok((seed, member.await?))
}

#[peer_test(nodes = 2, strict)]
async fn an_object_can_need_an_earlier_one_in_another_node(nodes: Nodes) -> peer::Result {
    let (_seed, member) = hold_seed_and_member(&nodes).await?;
    play(&nodes, "kill all for 1ms").await?;

    assert_eq!(starts(&nodes[1]), ["member"; 3]);
    Ok(member.with((), async |(), ()| ()).await?)
}

#[peer_test(nodes = 2, strict)]
async fn it_can_need_that_in_the_final_phase_too(nodes: Nodes) -> peer::Result {
    let (_seed, member) = hold_seed_and_member(&nodes).await?;
    nodes[0].kill().await?;
    nodes[1].kill().await?;

    let history = History::<Registers<u64>>::new();
    history.finally(1, async |_, _| ()).await?;
    Ok(member.with((), async |(), ()| ()).await?)
}

#[peer_test(nodes = 2)]
async fn a_member_of_hold_all_gets_no_second_attempt(nodes: Nodes) -> peer::Result {
    let members = nodes.hold_all((), async |me, ()| {
        let is_first_recovery = record_start("member")? && !record_start("repair")?;
        if me.rank() == 1 && is_first_recovery {
            Err("a torn log")?;
        }
        Ok(())
    });
    let _members = members.await?;

    says(
        play(&nodes, "kill all for 1ms").await.unwrap_err(),
        &["a torn log"],
    );
    Ok(())
}

#[peer_test(nodes = 1, allow = ["panic"])]
async fn a_panic_of_the_start_function_fails_the_restart(nodes: Nodes) -> peer::Result {
    const FAILING_LINE: u32 = line!() + 2;
    async fn start((): ()) -> peer::Result {
        assert!(!record_start("store")?, "a gap in the log");
        Ok(())
    }

    let _store = nodes[0].hold((), start).await?;
    let failure = play(&nodes, KILL).await.unwrap_err();
    let line = format!("objects.rs:{FAILING_LINE}:");
    says(failure, &[KILL, "a gap in the log", &line, "come back"]);
    Ok(())
}

#[peer_test(nodes = 1)]
async fn a_hang_of_the_start_function_fails_the_restart(nodes: Nodes) -> peer::Result {
    const WAITING_LINE: u32 = line!() + 3;
    async fn start((): ()) -> peer::Result {
        if record_start("store")? {
            tokio::sync::Notify::new().notified().await;
        }
        Ok(())
    }

    let _store = nodes[0].hold((), start).await?;
    let nemesis = playing(&nodes, KILL).recovery(SHORT);
    let failure = nemesis.run(Duration::ZERO, pending()).await.unwrap_err();
    let line = format!("objects.rs:{WAITING_LINE}");
    says(failure, &[KILL, "no reply within 5s", &line]);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn a_fault_can_kill_a_node_while_its_object_starts(nodes: Nodes) -> peer::Result {
    async fn start((): ()) -> peer::Result {
        if record_start("store")? && !record_start("hang")? {
            println!("recovering");
            pending::<()>().await;
        }
        Ok(())
    }

    let store = nodes[0].hold((), start).await?;
    let schedule = "peer schedule 4\nkill it for 1ms when \"recovering\"\nkill 0 for 1ms\nend";
    let nemesis = peer::nemesis::Nemesis::new(&nodes).schedule(schedule);
    nemesis.run(Duration::ZERO, pending()).await?;

    store.with((), async |(), ()| ()).await?;
    let expected = ["store", "store", "hang", "store", "hang"];
    assert_eq!(starts(&nodes[0]), expected);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn objects_come_back_after_a_custom_fault_that_stops_the_node(nodes: Nodes) -> peer::Result {
    let store = open(&nodes[0], "store").await?;
    let leave = Fault::custom(
        "leave",
        support::schedules::request_exit,
        support::schedules::do_nothing,
    );
    let nemesis = playing(&nodes, "custom leave 0 for 1ms").faults([leave.stops_node()]);
    nemesis.run(Duration::ZERO, pending()).await?;

    assert_eq!(starts(&nodes[0]), ["store"; 2]);
    assert!(is_there(&store).await);
    Ok(())
}

#[peer_test(nodes = 1, strict)]
async fn the_final_phase_brings_objects_back(nodes: Nodes) -> peer::Result {
    let store = open(&nodes[0], "store").await?;
    let unwanted = open(&nodes[0], "unwanted").await?;
    let history = History::<Registers<u64>>::new();
    let put = store.with_ref((), async |store, ()| store.put("x", 1));
    history.client(0).write("x", 1, put).await;

    nodes[0].kill().await?;
    assert!(unwanted.release().await.unwrap_err().is_noconnection());
    history
        .finally(1, async |client, key| {
            let get = store.with_ref(key.to_owned(), async |store, key| store.get(&key));
            client.read(key, get).await
        })
        .await?;

    assert_eq!(starts(&nodes[0]), ["store", "unwanted", "store"]);
    history.check().await
}

#[peer_test(nodes = 1)]
async fn a_store_that_comes_back_empty_is_invalid(nodes: Nodes) -> peer::Result {
    let register = nodes[0].hold((), async |()| Ok(None)).await?;
    let history = History::<Registers<u64>>::new();
    let client = history.client(0);
    let write = register.with((), async |register, ()| *register = Some(1));
    client.write("x", 1, write).await;

    play(&nodes, KILL).await?;
    let read = register.with((), async |register, ()| *register);
    client.read("x", read).await;
    says(explanation(&history).join("\n"), &["write 1", "read"]);
    Ok(())
}
