//! Real databases lose power at random moments while a client counts upwards.

use std::ffi::OsString;
use std::fs;

use peer::prelude::*;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use support::installed::installed;
use support::{DEADLINE, gone};

use crate::disks::rounds::{cut_during_a_sync, seeds};

/// The kind of a power loss.
#[derive(Clone, Copy)]
enum Cut {
    Plain,
    Torn,
}

/// Waits for the first number that a client prints, which is what the database had stored.
async fn stored_number(client: &Peer) -> peer::Result<u64> {
    let is_number = |line: &str| line.parse::<u64>().is_ok();
    let line = client.wait_for_line(is_number).timeout(DEADLINE).await?;
    Ok(line.text().parse()?)
}

fn highest_acknowledged(client: &Peer) -> u64 {
    let output = client.output();
    let numbers = output.iter().filter_map(|line| line.text().parse().ok());
    numbers.max().unwrap()
}

/// Cuts the power in each round, and returns how many acknowledged increments were lost. A client
/// prints the stored number, and then each acknowledged increment.
async fn lost_writes(
    server: &Peer,
    cut: Cut,
    start_client: impl AsyncFn() -> peer::Result<Peer>,
) -> peer::Result<u64> {
    let mut client = start_client().await?;
    let mut losses = Vec::new();
    for seed in seeds(2) {
        let increments = Xoshiro256PlusPlus::seed_from_u64(seed).random_range(1..150);
        let target = stored_number(&client).await? + increments;
        let reaches_target = move |line: &str| line.parse().is_ok_and(|n: u64| n >= target);
        client
            .wait_for_line(reaches_target)
            .timeout(DEADLINE)
            .await?;

        match cut {
            Cut::Plain => server.power_off().await?,
            Cut::Torn => cut_during_a_sync(server, seed).await?,
        };
        gone(&client).await;
        let acknowledged = highest_acknowledged(&client);

        server.restart().await?;
        client = start_client().await?;
        let stored = stored_number(&client).await?;
        losses.push(acknowledged.saturating_sub(stored));
    }
    client.kill().await?;

    let total = losses.iter().sum();
    let rounds_with_loss = losses.iter().filter(|lost| **lost > 0).count();
    println!(
        "{}: {rounds_with_loss} of {} power losses lost {total} writes",
        server.name(),
        losses.len()
    );
    Ok(total)
}

fn on_disk(name: &str) -> StartOptions {
    StartOptions::new()
        .name(peer::random_name(name))
        .disk(true)
        .wait_boot(WaitBoot::For(peer::UNLIMITED))
}

async fn lost_by_redis(appendfsync: &str, rewrite_size: &str) -> peer::Result<u64> {
    let cli = installed("redis-cli", "redis-tools");
    let port = free_port()?;
    let settings = format!(
        "--bind 127.0.0.1 --port {port} --appendonly yes --appendfsync {appendfsync} \
         --auto-aof-rewrite-min-size {rewrite_size}"
    );
    let options = on_disk(&format!("redis-{appendfsync}"))
        .program(installed("redis-server", "redis-server"))
        .args(settings.split(' '))
        .ready(Ready::Line("Ready to accept"));
    let server = ct_peer!(options).await?;

    let script = format!(r#""$0" -p {port} incrby n 0 && exec "$0" -p {port} -r -1 incr n"#);
    let start_client = async || Ok(ct_peer!({ program: "sh", args: ["-c", &script, &cli] }).await?);
    lost_writes(&server, Cut::Plain, start_client).await
}

#[peer_test(timetrap = "20m")]
async fn redis_loses_writes_unless_it_always_syncs() -> peer::Result {
    assert!(lost_by_redis("no", "1gb").await? > 0);

    // With this size, a child process rewrites the log all the time.
    assert_eq!(lost_by_redis("always", "1kb").await?, 0);
    Ok(())
}

/// Counts the rows, and not their highest number, so that a gap shows.
const PREPARE: &str = "CREATE TABLE IF NOT EXISTS log (n integer PRIMARY KEY, padding text); \
                       SELECT count(*) FROM log;";

/// A script that feeds its arguments with `PREPARE`, and then with inserts for ever.
fn inserts(padding: &str) -> String {
    let insert = format!(
        "INSERT INTO log SELECT coalesce(max(n), 0) + 1, {padding} FROM log; SELECT max(n) FROM \
         log;"
    );
    format!(r#"{{ echo "{PREPARE}"; yes "{insert}"; }} | "$0" "$@""#)
}

async fn lost_by_sqlite(journal: &str, synchronous: &str, checkpoint: u32) -> peer::Result<u64> {
    let pragmas = format!(
        "PRAGMA journal_mode = {journal}; PRAGMA synchronous = {synchronous}; PRAGMA \
         wal_autocheckpoint = {checkpoint};"
    );
    let mut options = on_disk(&format!("sqlite-{journal}-{synchronous}"))
        .program(("sh", ["-c", &inserts("zeroblob(500)")]))
        .arg(installed("sqlite3", "sqlite3"));
    // The pragmas print a number, which must not be taken for the stored one.
    for setup in [".output /dev/null", &pragmas, ".output"] {
        options = options.arg("-cmd").arg(setup);
    }
    let shell = ct_peer!(options.arg("db")).await?;

    // The shell of SQLite is both the server and its client.
    lost_writes(&shell, Cut::Plain, async || Ok(shell.clone())).await
}

#[peer_test(timetrap = "20m")]
async fn sqlite_loses_writes_unless_it_syncs_each_commit() -> peer::Result {
    assert!(lost_by_sqlite("wal", "normal", 0).await? > 0);
    assert_eq!(lost_by_sqlite("wal", "full", 40).await?, 0);
    assert_eq!(lost_by_sqlite("delete", "extra", 0).await?, 0);
    Ok(())
}

/// PostgreSQL refuses to run as root. Its user needs a capability to enter the directory of root's
/// test.
fn unprivileged_shell() -> (&'static str, Vec<&'static str>) {
    if !rustix::process::geteuid().is_root() {
        return ("sh", Vec::new());
    }

    let arguments = "--reuid=postgres --regid=postgres --clear-groups --inh-caps=+dac_override \
                     --ambient-caps=+dac_override sh";
    ("setpriv", arguments.split(' ').collect())
}

struct Postgres {
    server: Peer,
    port: u16,
}

impl Postgres {
    async fn start() -> peer::Result<Self> {
        let port = free_port()?;
        // A small log has frequent checkpoints, and recycles its segments.
        let script = format!(
            r#"[ -d data ] || "$0" -D data --auth=trust --username=postgres --locale=C --wal-segsize=1 --data-checksums
        exec "$1" -D data -h 127.0.0.1 -p {port} -k '' -B 128 --min_wal_size=2 --max_wal_size=2 --dynamic_shared_memory_type=mmap"#
        );
        let options = on_disk("postgres")
            .program(unprivileged_shell())
            .args([
                OsString::from("-c"),
                script.into(),
                installed("initdb", "postgresql").into(),
                installed("postgres", "postgresql").into(),
            ])
            .ready(Ready::Line("ready to accept connections"))
            .shutdown(Shutdown::Signal(Signal::Int, DEADLINE));
        let server = ct_peer!(options).await?;
        Ok(Self { server, port })
    }

    /// Restarts the server with a setting, and returns how many writes it then loses.
    async fn lost_with(&self, setting: &str, cut: Cut) -> peer::Result<u64> {
        println!("{setting}");
        self.server.stop().await?;
        let settings_file = self.server.priv_dir()?.join("data/postgresql.auto.conf");
        fs::write(settings_file, setting)?;
        self.server.restart().await?;

        let psql = installed("psql", "postgresql");
        let script = inserts("repeat('x', 1500)");
        let database = format!("host=127.0.0.1 port={} user=postgres", self.port);
        let start_client = async || {
            let client = ct_peer!({
                program: "sh",
                args: ["-c", &script, &psql, "-qAtX", "-vON_ERROR_STOP=1", &database],
            });
            Ok(client.await?)
        };
        lost_writes(&self.server, cut, start_client).await
    }
}

#[peer_test(timetrap = "60m")]
async fn postgres_loses_nothing_with_any_wal_sync_method() -> peer::Result {
    let postgres = Postgres::start().await?;
    for method in ["fdatasync", "fsync", "open_datasync", "open_sync"] {
        let setting = format!("wal_sync_method = {method}");
        let lost = postgres.lost_with(&setting, Cut::Plain).await?;
        assert_eq!(lost, 0, "{setting}");
    }

    let lost = postgres.lost_with("fsync = off", Cut::Plain).await?;
    assert!(lost > 0, "a server that never syncs must lose writes");
    Ok(())
}

#[peer_test(timetrap = "60m")]
async fn postgres_survives_torn_power_losses() -> peer::Result {
    let postgres = Postgres::start().await?;
    let setting = "wal_sync_method = fdatasync";
    assert_eq!(postgres.lost_with(setting, Cut::Torn).await?, 0);
    Ok(())
}
