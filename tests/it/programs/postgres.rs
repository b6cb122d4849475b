//! PostgreSQL as a node: a real server of many processes, each in a session of its own.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use peer::Exec;
use support::installed::{installed, working_in};
use support::*;

use peer::prelude::*;

/// The Debian package.
const PACKAGE: &str = "postgresql";

/// A cluster of databases in a folder of its own.
struct Cluster {
    folder: Folder,
    port: u16,
}

/// Returns a program of PostgreSQL. These programs refuse to run as root, so root runs them as the
/// user `postgres`.
fn as_user(program: &str) -> Exec {
    let program = installed(program, PACKAGE);
    if std::fs::metadata("/proc/self").unwrap().uid() == 0 {
        let drop = ["--reuid=postgres", "--regid=postgres", "--clear-groups"].map(Into::into);
        Exec::from((
            "setpriv",
            drop.into_iter().chain([program.into_os_string()]),
        ))
    } else {
        Exec::from(program)
    }
}

impl Cluster {
    async fn new() -> peer::Result<Self> {
        let folder = Folder::new();
        if std::fs::metadata("/proc/self")?.uid() == 0 {
            assert!(
                Command::new("chown")
                    .arg("postgres")
                    .arg(folder.path(""))
                    .status()?
                    .success()
            );
        }
        let cluster = Self {
            folder,
            port: peer::free_port().unwrap(),
        };
        let data = cluster.data().into_os_string().into_string().unwrap();
        let args = [
            "--no-sync",
            "--auth=trust",
            "--username=postgres",
            "--locale=C",
            "-D",
            &data,
        ];
        let init = ct_peer!({ program: as_user("initdb"), args: args }).await?;
        assert_eq!(
            gone(&init).await,
            Reason::Exited(0),
            "{}",
            last_words(&init).await
        );
        Ok(cluster)
    }

    fn data(&self) -> PathBuf {
        self.folder.path("data")
    }

    fn server(&self) -> StartOptions {
        recipe(&self.data(), &self.port.to_string()).name(ct_peer_name!())
    }

    /// Starts a client that reads queries from its input, and prints only results.
    async fn client(&self) -> Result<Peer, peer::Error> {
        let args = [
            "-h",
            "127.0.0.1",
            "-U",
            "postgres",
            "-qAtX",
            "-v",
            "ON_ERROR_STOP=1",
            "-p",
            &self.port.to_string(),
        ];
        ct_peer!({ program: installed("psql", PACKAGE), args: args, input: Input::Fed }).await
    }

    async fn ask(&self, query: &str) -> peer::Result<String> {
        let client = self.client().await?;
        client.input(query)?;
        client.end_input()?;
        assert_eq!(
            gone(&client).await,
            Reason::Exited(0),
            "{}",
            last_words(&client).await
        );
        Ok(last_words(&client).await)
    }

    /// Returns the processes of the server, in any session.
    fn processes(&self) -> Vec<String> {
        working_in(&self.data())
    }
}

#[peer_test]
#[ignore = "run by the test below"]
async fn driven_crashed_backend() -> peer::Result {
    let cluster = Cluster::new().await?;
    let (server, client) = (
        peer::start_link(cluster.server()).await?,
        cluster.client().await?,
    );
    client.input("select pg_backend_pid();\n")?;
    assert!(
        Command::new("sh")
            .args(["-c", "kill -SEGV $0", client.next_line().await?.text()])
            .status()?
            .success()
    );
    server.wait_for_line("reinitializing").await?;
    Err("a row is missing")?
}

#[peer_test]
fn the_crash_of_a_backend_is_a_fact() {
    installed("postgres", PACKAGE);
    let folder = Folder::new();
    let ran = run(&mut dumps::dumping(
        driven!("driven_crashed_backend"),
        &folder,
    ))
    .failed();
    let [(_, summary)] = dumps::bundles(&folder);
    assert_eq!(summary["first_cause"]["class"], "unknown", "{}", ran.text());
    says(
        &summary["first_cause"]["text"],
        &["was terminated by signal 11"],
    );
}

/// Returns the last number that the client printed.
async fn last_number(client: &Peer) -> Option<u64> {
    last_words(client)
        .await
        .lines()
        .rev()
        .find_map(|line| line.parse().ok())
}

#[peer_test(timetrap = "120s")]
async fn acknowledged_postgres_writes_survive_a_kill() -> peer::Result {
    let cluster = Cluster::new().await?;
    let mut options = cluster.server();
    let server = peer::start_link(options.clone()).await?;
    cluster
        .ask("CREATE TABLE log (number bigint PRIMARY KEY);")
        .await?;
    let client = cluster.client().await?;
    for number in 0..100_000 {
        client.input(format!(
            "INSERT INTO log VALUES ({number}) RETURNING number;\n"
        ))?;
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
    assert_eq!(cluster.processes(), <[String; 0]>::default());
    assert!(matches!(gone(&client).await, Reason::Exited(1..)));
    let acknowledged = last_number(&client).await.unwrap();
    assert!(acknowledged < 99_999, "it was not in the middle of writing");
    // Starts in the same directory, where the killed server has left its lock file.
    options = options.ready(Ready::Line("ready to accept connections"));
    let server = peer::start_link(options).await?;
    let found = cluster
        .ask("SELECT count(*) - 1, max(number) FROM log;")
        .await?;
    let (count, last) = found.split_once('|').unwrap();
    assert_eq!(count, last, "none is missing");
    assert!(
        last.parse::<u64>()? >= acknowledged,
        "{acknowledged} was acknowledged, {last} is the last one there"
    );
    server.stop().await?;
    says(last_words(&server).await, &["database system is shut down"]);
    assert_eq!(cluster.processes(), <[String; 0]>::default());
    Ok(())
}

// The clients fail when their server ends.
#[peer_test(timetrap = "120s", crashes = "ignore")]
async fn no_process_of_postgres_is_left_however_busy_it_is() -> peer::Result {
    let cluster = Cluster::new().await?;
    for kill in [false, true] {
        // Sessions with clients prevent the server from ending within this limit.
        let options = cluster
            .server()
            .shutdown(Shutdown::HaltWithin(Duration::from_secs(1)));
        let server = peer::start_link(options).await?;
        // A session that waits notices that its server was killed. A busy session never does.
        for query in [
            "SELECT 'waiting'; SELECT pg_sleep(1000);",
            "SELECT 'busy'; DO $$ BEGIN LOOP END LOOP; END $$;",
        ] {
            let client = cluster.client().await?;
            client.input(query)?;
            client.input("\n")?;
            printed(&client, query.split('\'').nth(1).unwrap()).await;
        }
        assert!(cluster.processes().len() > 6, "{:?}", cluster.processes());
        if kill {
            server.kill().await?;
        } else {
            server.stop().await?;
        }
        // The server had no time to end these processes, so they are not reported as leaked.
        assert!(
            !last_words(&server).await.contains("leaked"),
            "{}",
            last_words(&server).await
        );
        assert_eq!(cluster.processes(), <[String; 0]>::default());
    }
    Ok(())
}

/// The probe of a recipe that users have copied from c6cca3dc.
const PROBE: &str = r#"pg_isready -h 127.0.0.1 -p "$0" || exit; ipcrm -m $(awk 'NR == 7 { print $2 }' data/postmaster.pid); true"#;

/// The options of that recipe.
fn recipe(data: &Path, port: &str) -> StartOptions {
    let programs = installed("pg_isready", PACKAGE);
    StartOptions::new()
        .program(as_user("postgres"))
        .args([
            "-D",
            "data",
            "-p",
            port,
            "-h",
            "127.0.0.1",
            "-k",
            "",
            "-c",
            "dynamic_shared_memory_type=mmap",
        ])
        .env([(
            "PATH",
            format!(
                "{}:{}",
                programs.parent().unwrap().display(),
                variable("PATH")
            ),
        )])
        .current_dir(data.parent().unwrap())
        .ready(Ready::Probe(("sh", ["-c", PROBE, port])))
        .shutdown(Shutdown::Signal(Signal::Int, DEADLINE))
        .wait_boot(WaitBoot::For(peer::UNLIMITED))
}

/// The shared memory of a running server that can outlive it.
struct SharedMemory {
    segment: String,
    files: Vec<String>,
}

impl SharedMemory {
    fn of(cluster: &Cluster) -> Self {
        let lock = std::fs::read_to_string(cluster.data().join("postmaster.pid")).unwrap();
        let lines: Vec<_> = lock.lines().collect();
        let maps = std::fs::read_to_string(format!("/proc/{}/maps", lines[0])).unwrap();
        let files = maps
            .split_whitespace()
            .filter(|word| word.starts_with("/dev/shm/"))
            .map(str::to_owned)
            .collect();
        let memory = Self {
            segment: lines[6].split_whitespace().nth(1).unwrap().to_owned(),
            files,
        };
        assert!(memory.has_segment());
        memory
    }

    fn has_segment(&self) -> bool {
        let segments = std::fs::read_to_string("/proc/sysvipc/shm").unwrap();
        segments
            .lines()
            .any(|line| line.split_whitespace().nth(1) == Some(&self.segment))
    }

    fn is_gone(&self) -> bool {
        !self.has_segment() && !self.files.iter().any(|file| Path::new(file).exists())
    }
}

#[peer_test(timetrap = "off")]
#[ignore = "run by `the_recipe_leaves_no_shared_memory`"]
async fn driven_recipe() -> peer::Result {
    let data = PathBuf::from(variable("PEER_TEST_DATA"));
    peer::start_link(recipe(&data, &variable("PEER_TEST_PORT"))).await?;
    std::fs::write(data.join("started"), "")?;
    std::future::pending().await
}

// The client fails when its server ends.
#[peer_test(timetrap = "180s", crashes = "ignore")]
async fn the_recipe_leaves_no_shared_memory() -> peer::Result {
    let cluster = Cluster::new().await?;
    let (data, port) = (cluster.data(), cluster.port.to_string());
    let server = peer::start_link(recipe(&data, &port)).await?;
    let memory = SharedMemory::of(&cluster);
    server.kill().await?;
    assert!(memory.is_gone(), "after a kill");

    server.restart().await?;
    let (memory, client) = (SharedMemory::of(&cluster), cluster.client().await?);
    client.input("SELECT 'connected';\n")?;
    printed(&client, "connected").await;
    server.stop().await?;
    says(last_words(&server).await, &["database system is shut down"]);
    assert!(memory.is_gone(), "after a stop");

    let origin = ct_peer!({
        program: std::env::current_exe()?,
        args: ["--ignored", "--exact", "postgres::driven_recipe"],
        env: [("PEER_TEST_DATA", data.to_str().unwrap()), ("PEER_TEST_PORT", &port)],
        ready: Ready::File(data.join("started")),
        wait_boot: WaitBoot::For(peer::UNLIMITED),
    })
    .await?;
    let memory = SharedMemory::of(&cluster);
    origin.kill().await?;
    assert!(memory.is_gone(), "after SIGKILL of the test executable");
    Ok(())
}
