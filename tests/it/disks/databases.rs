//! Real databases lose power at random moments while a client counts upwards.

use std::ffi::OsString;

use peer::prelude::*;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use support::installed::installed;
use support::{DEADLINE, gone};

use crate::disks::rounds::seeds;
use crate::disks::torn::cut_during_a_sync;

#[derive(Clone, Copy, PartialEq)]
enum Cut {
    Plain,
    Torn,
}

/// Cuts the power in each round. `count` returns a peer that prints the stored number, and then
/// each acknowledged increment. Returns how many acknowledged increments were lost.
async fn lost_writes(
    server: &Peer,
    cut: Cut,
    count: impl AsyncFn() -> peer::Result<Peer>,
) -> peer::Result<u64> {
    let is_number = |line: &str| line.parse::<u64>().is_ok();
    let stored = async |client: &Peer| -> peer::Result<u64> {
        Ok(client
            .wait_for_line(is_number)
            .timeout(DEADLINE)
            .await?
            .text()
            .parse()?)
    };
    let (mut client, mut losses) = (count().await?, Vec::new());
    for seed in seeds(2) {
        let target =
            stored(&client).await? + Xoshiro256PlusPlus::seed_from_u64(seed).random_range(1..150);
        client
            .wait_for_line(move |line: &str| line.parse().is_ok_and(|n: u64| n >= target))
            .timeout(DEADLINE)
            .await?;
        if cut == Cut::Torn {
            cut_during_a_sync(server, seed).await?
        } else {
            server.power_off().await?
        };
        gone(&client).await;
        let acknowledged: u64 = client
            .output()
            .iter()
            .filter_map(|line| line.text().parse().ok())
            .max()
            .unwrap();
        server.restart().await?;
        client = count().await?;
        losses.push(acknowledged.saturating_sub(stored(&client).await?));
    }
    client.kill().await?;
    let (lost, lossy) = (
        losses.iter().sum(),
        losses.iter().filter(|lost| **lost > 0).count(),
    );
    println!(
        "{}: {lossy} of {} power losses lost {lost} writes",
        server.name(),
        losses.len()
    );
    Ok(lost)
}

fn on_disk(name: &str) -> StartOptions {
    StartOptions::new()
        .name(peer::random_name(name))
        .disk(true)
        .wait_boot(WaitBoot::For(peer::UNLIMITED))
}

async fn redis(appendfsync: &str, rewrite_size: &str) -> peer::Result<u64> {
    let (port, cli) = (free_port()?, installed("redis-cli", "redis-tools"));
    let settings = format!(
        "--bind 127.0.0.1 --port {port} --appendonly yes --appendfsync {appendfsync} \
         --auto-aof-rewrite-min-size {rewrite_size}"
    );
    let options =
        on_disk(&format!("redis-{appendfsync}")).program(installed("redis-server", "redis-server"));
    let server = ct_peer!(
        options
            .args(settings.split(' '))
            .ready(Ready::Line("Ready to accept"))
    )
    .await?;
    let script = format!(r#""$0" -p {port} incrby n 0 && exec "$0" -p {port} -r -1 incr n"#);
    lost_writes(&server, Cut::Plain, async || {
        Ok(ct_peer!({ program: "sh", args: ["-c", &script, &cli] }).await?)
    })
    .await
}

#[peer_test(timetrap = "20m")]
async fn redis_loses_writes_unless_it_always_syncs() -> peer::Result {
    assert!(redis("no", "1gb").await? > 0);
    // A child process rewrites the log all the time.
    assert_eq!(redis("always", "1kb").await?, 0);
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

async fn sqlite(journal: &str, synchronous: &str, checkpoint: u32) -> peer::Result<u64> {
    let pragmas = format!(
        "PRAGMA journal_mode = {journal}; PRAGMA synchronous = {synchronous}; PRAGMA \
         wal_autocheckpoint = {checkpoint};"
    );
    let options = on_disk(&format!("sqlite-{journal}-{synchronous}"))
        .program(("sh", ["-c", &inserts("zeroblob(500)")]));
    let options = options.arg(installed("sqlite3", "sqlite3"));
    let options = [
        "-cmd",
        ".output /dev/null",
        "-cmd",
        &pragmas,
        "-cmd",
        ".output",
        "db",
    ]
    .into_iter()
    .fold(options, StartOptions::arg);
    let shell = ct_peer!(options).await?;
    lost_writes(&shell, Cut::Plain, async || Ok(shell.clone())).await
}

#[peer_test(timetrap = "20m")]
async fn sqlite_loses_writes_unless_it_syncs_each_commit() -> peer::Result {
    assert!(sqlite("wal", "normal", 0).await? > 0);
    assert_eq!(sqlite("wal", "full", 40).await?, 0);
    assert_eq!(sqlite("delete", "extra", 0).await?, 0);
    Ok(())
}

/// PostgreSQL refuses to run as root. Its user needs a capability to enter the directory of root's
/// test.
fn unprivileged_shell() -> (&'static str, Vec<&'static str>) {
    let drop = "--reuid=postgres --regid=postgres --clear-groups --inh-caps=+dac_override \
                --ambient-caps=+dac_override sh";
    if rustix::process::geteuid().is_root() {
        ("setpriv", drop.split(' ').collect())
    } else {
        ("sh", Vec::new())
    }
}

/// Returns how many writes PostgreSQL loses with each of these settings.
async fn postgres(all_settings: &[&str], cut: Cut) -> peer::Result<Vec<u64>> {
    let ([initdb, postgres, psql], port) = (
        ["initdb", "postgres", "psql"].map(|name| installed(name, "postgresql")),
        free_port()?,
    );
    // A small log has frequent checkpoints, and recycles its segments.
    let script = format!(
        r#"[ -d data ] || "$0" -D data --auth=trust --username=postgres --locale=C --wal-segsize=1 --data-checksums
        exec "$1" -D data -h 127.0.0.1 -p {port} -k '' -B 128 --min_wal_size=2 --max_wal_size=2 --dynamic_shared_memory_type=mmap"#
    );
    let options = on_disk("postgres")
        .program(unprivileged_shell())
        .ready(Ready::Line("ready to accept connections"));
    let options = options.args([
        OsString::from("-c"),
        script.into(),
        initdb.into(),
        postgres.into(),
    ]);
    let server = ct_peer!(options.shutdown(Shutdown::Signal(Signal::Int, DEADLINE))).await?;
    let (script, database) = (
        inserts("repeat('x', 1500)"),
        format!("host=127.0.0.1 port={port} user=postgres"),
    );
    let count = async || {
        Ok(ct_peer!({
            program: "sh",
            args: ["-c", &script, &psql, "-qAtX", "-vON_ERROR_STOP=1", &database],
        })
        .await?)
    };
    let mut losses = Vec::new();
    for settings in all_settings {
        println!("{settings}");
        server.stop().await?;
        std::fs::write(
            server.priv_dir()?.join("data/postgresql.auto.conf"),
            settings,
        )?;
        server.restart().await?;
        losses.push(lost_writes(&server, cut, &count).await?);
    }
    Ok(losses)
}

#[peer_test(timetrap = "60m")]
async fn postgres_loses_nothing_with_any_wal_sync_method() -> peer::Result {
    let settings = [
        "wal_sync_method = fdatasync",
        "wal_sync_method = fsync",
        "wal_sync_method = open_datasync",
        "wal_sync_method = open_sync",
        "fsync = off",
    ];
    let losses = postgres(&settings, Cut::Plain).await?;
    assert!(matches!(losses[..], [0, 0, 0, 0, (1..)]), "{losses:?}");
    Ok(())
}

#[peer_test(timetrap = "60m")]
async fn postgres_survives_torn_power_losses() -> peer::Result {
    assert_eq!(
        postgres(&["wal_sync_method = fdatasync"], Cut::Torn).await?,
        [0]
    );
    Ok(())
}
