//! Simulated disks: the cost of syncs beside real ones, and the speed of an exploration.
//!
//! `cargo bench --profile test --bench disks`. It needs `sqlite3`.
#![allow(missing_docs, reason = "a benchmark")]

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::time::Instant;

use peer::UNLIMITED;
use peer::exploration::{Acks, CrashState, Exploration};
use peer::prelude::*;
use support::bench::parts;
use support::bench::table::Table;

const TABLE: &str = "CREATE TABLE IF NOT EXISTS log (n integer PRIMARY KEY, padding blob);";
const COMMITS: u32 = 1000;

#[tokio::main]
async fn main() -> peer::Result {
    let _node = peer::node::enter();
    if peer::node::is_node() {
        return std::future::pending().await;
    }
    let mut table = Table::new();
    for part in parts::chosen(&["commits", "names", "holes", "states"])
        .map_err(|error| error.to_string())?
    {
        match part {
            "commits" => commits(&mut table).await?,
            "names" => names(&mut table).await?,
            "holes" => holes(&mut table).await?,
            _ => states(&mut table).await?,
        }
    }
    Ok(())
}

fn whole() -> StartOptions {
    StartOptions::new().disk(true)
}

fn incremental() -> StartOptions {
    StartOptions::new().incremental_syncs(true)
}

async fn sqlite(options: StartOptions) -> peer::Result<Peer> {
    Ok(ct_peer!(
        options
            .program("sqlite3")
            .args(["-bail", "db"])
            .input(Input::Fed)
            .own_dir(true)
    )
    .await?)
}

/// Runs statements that print nothing, and waits for their end.
async fn execute(shell: &Peer, sql: &str) -> peer::Result {
    shell.input(format!("{sql} SELECT '';\n"))?;
    Ok(shell.next_line().timeout(UNLIMITED).await.map(drop)?)
}

/// Each commit updates one row at a scattered place of the file.
async fn commits(table: &mut Table) -> peer::Result {
    for megabytes in [1, 100, 1000] {
        let (rows, mut real) = (megabytes * 244, None);
        // A sync that reads the whole file is slow, so it gets fewer commits.
        for (name, options, commits) in [
            ("real", StartOptions::new(), COMMITS),
            ("simulated", whole(), (COMMITS / megabytes).max(10)),
            ("incremental", incremental(), COMMITS),
        ] {
            let shell = sqlite(options).await?;
            execute(
                &shell,
                &format!(
                    "{TABLE} INSERT INTO log SELECT value, randomblob(4000) FROM \
                     generate_series(1, {rows});"
                ),
            )
            .await?;
            let update = |n| {
                format!(
                    "UPDATE log SET padding = randomblob(4000) WHERE n = {};\n",
                    n * 7919 % rows + 1
                )
            };
            let (updates, began) = (String::from_iter((0..commits).map(update)), Instant::now());
            execute(&shell, &updates).await?;
            let each = began.elapsed().as_secs_f64() * 1e3 / f64::from(commits);
            real = real.or(Some(table.figure(
                format!("commit, {megabytes} MB, {name}"),
                each,
                "ms",
                real,
            )));
            shell.kill().await?;
            fs::remove_file(shell.priv_dir()?.join("db"))?;
        }
    }
    Ok(())
}

/// Returns the time to create and sync each file and its directory, and then the time to sync a
/// hard link to each.
#[remote]
fn create_and_link(files: u32) -> peer::Result<[f64; 2]> {
    let began = Instant::now();
    for name in 0..files {
        File::create(name.to_string())?.sync_all()?;
        File::open(".")?.sync_all()?;
    }
    let created = began.elapsed();
    fs::create_dir("links")?;
    (0..files).try_for_each(|name| fs::hard_link(name.to_string(), format!("links/{name}")))?;
    let began = Instant::now();
    File::open("links")?.sync_all()?;
    Ok([created, began.elapsed()].map(|time| time.as_secs_f64() * 1e3))
}

async fn names(table: &mut Table) -> peer::Result {
    let mut smaller = [None; 2];
    for files in [1000, 10_000] {
        let node = ct_peer!(incremental()).await?;
        let [created, linked] = node
            .call(create_and_link, (files,))
            .timeout(UNLIMITED)
            .await?;
        smaller[0] = Some(table.figure(
            format!("create and sync {files} files"),
            created,
            "ms",
            smaller[0],
        ));
        smaller[1] = Some(table.figure(
            format!("one sync of {files} hard links"),
            linked,
            "ms",
            smaller[1],
        ));
        // This fails if the disk has lost track of the node.
        node.power_off().await?;
    }
    Ok(())
}

/// Each commit splits one more hole of a sparse file.
#[remote]
fn fill_holes(commits: u64) -> peer::Result {
    let file = File::create("sparse")?;
    file.set_len(1 << 30)?;
    let commit = |n| {
        file.write_all_at(b"x", n * 7919 % 65_536 * 16_384)
            .and_then(|()| file.sync_data())
    };
    Ok((0..commits).try_for_each(commit)?)
}

async fn holes(table: &mut Table) -> peer::Result {
    let mut fewer = None;
    for commits in [1000, 10_000] {
        let (node, began) = (ct_peer!(incremental()).await?, Instant::now());
        node.call(fill_holes, (commits,)).timeout(UNLIMITED).await?;
        let took = began.elapsed().as_secs_f64() * 1e3;
        fewer = Some(table.figure(format!("{commits} commits into holes"), took, "ms", fewer));
        node.power_off().await?;
    }
    Ok(())
}

async fn states(table: &mut Table) -> peer::Result {
    let (shell, began) = (sqlite(whole()).await?, Instant::now());
    let workload = async |acks: Acks<u32>| {
        for n in 0..20 {
            execute(
                &shell,
                &format!(
                    "PRAGMA synchronous = extra; {TABLE} INSERT INTO log VALUES ({n}, \
                     randomblob(10000));"
                ),
            )
            .await?;
            acks.record(n);
        }
        Ok(())
    };
    let check = async |state: CrashState<u32>| {
        let shell = state.start().await?;
        shell.input(format!(
            "{TABLE} PRAGMA integrity_check; SELECT count(*) FROM log;\n"
        ))?;
        assert_eq!(shell.next_line().await?.text(), "ok");
        assert!(shell.next_line().await?.text().parse::<usize>()? >= state.acknowledged().len());
        Ok(())
    };
    let coverage = Exploration::new(&shell)
        .seed(1)
        .run(workload, check)
        .await?;
    table.figure(
        "crash states of SQLite",
        coverage.checked() as f64 / began.elapsed().as_secs_f64(),
        "/s",
        None,
    );
    Ok(())
}
