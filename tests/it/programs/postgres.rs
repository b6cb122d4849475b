//! PostgreSQL as a program: a real server of many processes, each in a session of its own.

use std::fs;
use std::path::Path;

use peer::prelude::*;
use support::daemons::segment_exists;
use support::installed::{installed, working_in};
use support::postgres_recipe::Cluster;
use support::programs::patient;
use support::*;

#[track_caller]
fn assert_no_process_of(cluster: &Cluster) {
    let left = working_in(&cluster.data());
    assert!(left.is_empty(), "{left:?}");
}

#[peer_test]
fn the_crash_of_a_backend_is_a_fact() {
    installed("postgres", "postgresql");
    let folder = Folder::new();
    let mut subject = dumps::dumping(under_main!("backend_crashes"), &folder);
    let ran = run(&mut subject).failed();

    let [(_, summary)] = dumps::bundles(&folder);
    let cause = &summary["first_cause"];
    assert_eq!(cause["class"], "unknown", "{}", ran.text());
    says(&cause["text"], &["was terminated by signal 11"]);
}

/// Returns the last number that the client printed.
async fn last_number(client: &Peer) -> Option<u64> {
    let output = last_words(client).await;
    output.lines().rev().find_map(|line| line.parse().ok())
}

#[peer_test(timetrap = "120s")]
async fn acknowledged_postgres_writes_survive_a_kill() -> peer::Result {
    let cluster = Cluster::initialize().await?;
    let options = cluster.server();
    let server = peer::start_link(options.clone()).await?;
    cluster
        .ask("CREATE TABLE log (number bigint PRIMARY KEY);")
        .await?;

    let client = cluster.client().await?;
    for number in 0..100_000 {
        let insert = format!("INSERT INTO log VALUES ({number}) RETURNING number;\n");
        client.input(insert)?;
    }
    while last_number(&client).await.is_none_or(|number| number < 300) {
        assert_eq!(
            client.state(),
            PeerState::Running,
            "{}",
            last_words(&client).await
        );
        tokio::task::yield_now().await;
    }

    signal("KILL", server.os_pid().unwrap());
    assert_eq!(gone(&server).await, Reason::Killed(9));
    assert_no_process_of(&cluster);
    assert!(matches!(gone(&client).await, Reason::Exited(1..)));
    let acknowledged = last_number(&client).await.unwrap();
    assert!(acknowledged < 99_999, "the kill came after the last write");

    // The killed server has left its lock file in this directory.
    let ready = Ready::Line("ready to accept connections");
    let server = peer::start_link(options.ready(ready)).await?;
    let row = cluster
        .ask("SELECT count(*) - 1, max(number) FROM log;")
        .await?;
    let (last_without_gaps, last) = row.split_once('|').unwrap();
    assert_eq!(last, last_without_gaps, "a row is missing");
    assert!(
        last.parse::<u64>()? >= acknowledged,
        "{acknowledged} was acknowledged, but the last row is {last}"
    );

    server.stop().await?;
    says(last_words(&server).await, &["database system is shut down"]);
    assert_no_process_of(&cluster);
    Ok(())
}

// The clients fail when their server ends.
#[peer_test(timetrap = "120s", crashes = "ignore")]
async fn no_process_of_postgres_is_left_however_busy_it_is() -> peer::Result {
    let cluster = Cluster::initialize().await?;
    for is_killed in [false, true] {
        // Sessions with clients prevent the server from ending within this limit.
        let shutdown = Shutdown::HaltWithin(Duration::from_secs(1));
        let server = peer::start_link(cluster.server().shutdown(shutdown)).await?;

        // A session that waits notices that its server was killed. A busy session never does.
        for (state, query) in [
            ("waiting", "SELECT pg_sleep(1000);"),
            ("busy", "DO $$ BEGIN LOOP END LOOP; END $$;"),
        ] {
            let client = cluster.client().await?;
            client.input(format!("SELECT '{state}'; {query}\n"))?;
            printed(&client, state).await;
        }
        let processes = working_in(&cluster.data());
        assert!(processes.len() > 6, "{processes:?}");

        if is_killed {
            server.kill().await?;
        } else {
            server.stop().await?;
        }
        // The server had no time to end these processes, so they are not reported as leaked.
        let console = last_words(&server).await;
        assert!(!console.contains(wording::LEAKED), "{console}");
        assert_no_process_of(&cluster);
    }
    Ok(())
}

/// The shared memory of a running server that can outlive it.
struct SharedMemory {
    segment: String,
    files: Vec<String>,
}

impl SharedMemory {
    fn of(cluster: &Cluster) -> Self {
        // The first line has the pid. The seventh has the key and the id of the segment.
        let lock = fs::read_to_string(cluster.data().join("postmaster.pid")).unwrap();
        let lines: Vec<&str> = lock.lines().collect();
        let segment = lines[6].split_whitespace().nth(1).unwrap().to_owned();
        assert!(segment_exists(&segment));

        let maps = fs::read_to_string(format!("/proc/{}/maps", lines[0])).unwrap();
        let files = maps
            .split_whitespace()
            .filter(|word| word.starts_with("/dev/shm/"))
            .map(str::to_owned)
            .collect();
        Self { segment, files }
    }

    #[track_caller]
    fn assert_gone(&self) {
        assert!(!segment_exists(&self.segment), "the segment is left");
        for file in &self.files {
            assert!(!Path::new(file).exists(), "{file} is left");
        }
    }
}

// The client fails when its server ends.
#[peer_test(timetrap = "180s", crashes = "ignore")]
async fn the_recipe_leaves_no_shared_memory() -> peer::Result {
    let cluster = Cluster::initialize().await?;
    let server = peer::start_link(cluster.server()).await?;
    let memory = SharedMemory::of(&cluster);
    server.kill().await?;
    memory.assert_gone();

    server.restart().await?;
    let memory = SharedMemory::of(&cluster);
    let client = cluster.client().await?;
    client.input("SELECT 'connected';\n")?;
    printed(&client, "connected").await;
    server.stop().await?;
    says(last_words(&server).await, &["database system is shut down"]);
    memory.assert_gone();

    // Finally, the test executable that has started the server is killed.
    let name = test_name(module_path!(), "waits_to_be_killed");
    let mut subject = Harness::Main.subject_without_limit(&name);
    subject
        .env("PEER_TEST_DATA", cluster.data())
        .env("PEER_TEST_PORT", &cluster.port);
    let options = StartOptions::from(subject).ready(Ready::File(cluster.data().join("started")));
    let origin = ct_peer!(patient(options)).await?;
    let memory = SharedMemory::of(&cluster);
    origin.kill().await?;
    memory.assert_gone();
    Ok(())
}
