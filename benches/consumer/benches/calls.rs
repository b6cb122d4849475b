//! Measures peer beside procspawn, and prints a Markdown table:
//! `cargo bench --profile test --bench calls`.
//!
//! Values are medians. The two libraries take turns, so that other load on the machine affects
//! both.

use std::time::Instant;

use peer::RemoteFn;
use peer::prelude::*;
use procspawn::Pool;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const TURNS: usize = 9;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Entry {
    index: u64,
    data: Vec<u8>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Member {
    id: u64,
    name: String,
    term: u64,
    leader: Option<u32>,
    is_voter: bool,
}

#[remote]
fn members(value: Vec<Member>) -> Vec<Member> {
    value
}

#[remote]
fn bytes(value: Vec<u8>) -> Vec<u8> {
    value
}

#[remote]
fn rows(value: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    value
}

#[remote]
fn entries(value: Vec<Entry>) -> Vec<Entry> {
    value
}

#[remote]
fn numbers(value: Vec<u64>) -> Vec<u64> {
    value
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> peer::Result {
    // SAFETY: every function that procspawn runs here is in this executable, and not in a shared
    // library.
    unsafe { procspawn::assert_spawn_is_safe() };
    procspawn::init();
    println!("| what | peer | procspawn | ratio |\n|---|---|---|---|");
    lifetime().await?;
    let both = Both {
        peer: peer::start(()).await?,
        pool: Pool::new(1)?,
    };
    both.echo("call, 32 bytes", 500, bytes, vec![7; 32]).await?;
    both.echo("1 MiB echoed as `Vec<u8>`", 1, bytes, vec![7; 1 << 20])
        .await?;
    both.echo(
        "1 MiB as `Vec<Vec<u8>>`, 1,024 rows",
        1,
        rows,
        vec![vec![7; 1024]; 1024],
    )
    .await?;
    let log = (0..1024)
        .map(|index| Entry {
            index,
            data: vec![7; 1024],
        })
        .collect();
    both.echo("1 MiB in a field of 1,024 structs", 1, entries, log)
        .await?;
    let member = |id| Member {
        id,
        name: format!("node-{id}"),
        term: 7,
        leader: Some(2),
        is_voter: true,
    };
    both.echo(
        "1,024 structs of five small fields",
        5,
        members,
        (0..1024).map(member).collect(),
    )
    .await?;
    both.echo("1 MiB as `Vec<u64>`", 1, numbers, (0..1 << 17).collect())
        .await?;
    both.pool.shutdown();
    both.peer.stop().await?;
    Ok(())
}

async fn lifetime() -> peer::Result {
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..5 * TURNS {
        let begun = Instant::now();
        let peer = peer::start(()).await?;
        peer.call(bytes, (vec![7; 32],)).await?;
        peer.stop().await?;
        ours.push(begun.elapsed());
        let begun = Instant::now();
        procspawn::spawn(vec![7; 32], bytes).join()?;
        theirs.push(begun.elapsed());
    }
    row("start a process, call it, end it", ours, theirs);
    Ok(())
}

/// One running process of each library.
struct Both {
    peer: Peer,
    pool: Pool,
}

impl Both {
    /// Sends `value` there and back, `calls` times in each turn.
    async fn echo<F, T, M>(&self, what: &str, calls: usize, function: F, value: T) -> peer::Result
    where
        F: RemoteFn<(T,), M, Output = T> + Copy,
        T: Clone + PartialEq + Serialize + DeserializeOwned + Send + 'static,
    {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        for _ in 0..TURNS {
            for sent in vec![value.clone(); calls] {
                let begun = Instant::now();
                let back = self.peer.call(function, (sent,)).await?;
                ours.push(begun.elapsed());
                assert!(back == value);
            }
            for sent in vec![value.clone(); calls] {
                let begun = Instant::now();
                let back = self.pool.spawn(sent, |value| value).join()?;
                theirs.push(begun.elapsed());
                assert!(back == value);
            }
        }
        row(what, ours, theirs);
        Ok(())
    }
}

fn row(what: &str, ours: Vec<Duration>, theirs: Vec<Duration>) {
    let (ours, theirs) = (median(ours), median(theirs));
    println!(
        "| {what} | {} | {} | {:.2} |",
        shown(ours),
        shown(theirs),
        ours.div_duration_f64(theirs)
    );
}

fn median<T: Ord + Copy>(mut values: Vec<T>) -> T {
    values.sort();
    values[values.len() / 2]
}

fn shown(time: Duration) -> String {
    match time.as_micros() {
        micros @ ..1000 => format!("{micros} µs"),
        _ => format!("{:.1} ms", time.as_secs_f64() * 1e3),
    }
}
