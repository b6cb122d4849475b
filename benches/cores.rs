//! What `PEER_DUMP_CORES=1` adds to a healthy peer, and what the core file of a large node costs.
//!
//! `cargo bench --profile test --bench cores`. The variable belongs to a whole process, so this
//! executable runs each measurement in a child: `cores measure WHAT`.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a benchmark"
)]

use std::fs::{self, File};
use std::hint::black_box;
use std::io::Write;
use std::process::Command;
use std::time::Instant;

use peer::prelude::*;
use peer::{Crashes, UNLIMITED};
use peer_base::os::procfs::ProcDir;
use support::bench::table::{Table, compared};

const HEAP_BYTES: usize = 1 << 30;
const STARTS: usize = 100;
const ROUNDS: usize = 5;

#[remote]
fn fill_heap() {
    black_box(vec![1_u8; HEAP_BYTES].leak());
}

#[remote]
fn abort() {
    std::process::abort();
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> peer::Result {
    match &std::env::args().collect::<Vec<_>>()[1..] {
        [role, what] if role == "measure" => measure(what).await,
        [role] if role == "serve" => serve(),
        _ => compare(),
    }
}

fn serve() -> peer::Result {
    println!("ready");
    loop {
        std::thread::park();
    }
}

fn compare() -> peer::Result {
    let mut table = Table::new();
    for what in ["node", "server", "program", "crash"] {
        let mut without = Vec::new();
        let mut with = Vec::new();
        for _ in 0..ROUNDS {
            without.push(run_child(what, "0")?);
            with.push(run_child(what, "1")?);
        }

        for (setting, results) in [("off", &without), ("on", &with)] {
            let seconds: Vec<_> = results.iter().map(|result| result.seconds).collect();
            table.median(format!("{what} {setting}"), &seconds, 1e3, "ms", None);
        }
        if what == "crash" {
            let peaks: Vec<_> = with.iter().map(|result| result.peak_bytes).collect();
            table.median("peak memory", &peaks, 1.0 / f64::from(1 << 20), "MiB", None);
        }
    }

    let copies = (0..ROUNDS).map(|_| time_copy());
    let copies = copies.collect::<peer::Result<Vec<_>>>()?;
    table.median("copy", &copies, 1e3, "ms", None);

    table.markdown(
        &["time of", "with the variable", "against", "ratio"],
        [
            compared("start and stop of a node", "node on", "node off"),
            compared("the same for a traced server", "server on", "server off"),
            compared("the same for another program", "program on", "program off"),
            compared("crash with 1 GiB of heap", "crash on", "copy"),
        ],
    );
    Ok(())
}

struct Measurement {
    seconds: f64,
    /// The largest resident memory of the origin.
    peak_bytes: f64,
}

fn run_child(what: &str, dump_cores: &str) -> peer::Result<Measurement> {
    let output = Command::new(std::env::current_exe()?)
        .args(["measure", what])
        .env("PEER_DUMP_CORES", dump_cores)
        .output()?;
    let text = String::from_utf8(output.stdout)?;
    let result = text.lines().last().and_then(|line| line.split_once(' '));
    let (seconds, peak_bytes) = result.ok_or("the measurement has failed")?;
    Ok(Measurement {
        seconds: seconds.parse()?,
        peak_bytes: peak_bytes.parse()?,
    })
}

async fn measure(what: &str) -> peer::Result {
    let program = StartOptions::new().ready(Ready::Line("ready"));
    let seconds = match what {
        "node" => time_start(StartOptions::new()).await?,
        "server" => time_start(program.program((std::env::current_exe()?, ["serve"]))).await?,
        "program" => {
            time_start(program.program(("sh", ["-c", "echo ready; exec sleep 60"]))).await?
        }
        _ => time_crash().await?,
    };
    let peak_bytes = ProcDir::Own.status()?.bytes("VmHWM").unwrap();
    println!("{seconds} {peak_bytes}");
    Ok(())
}

async fn time_start(options: StartOptions) -> peer::Result<f64> {
    let begun = Instant::now();
    for _ in 0..STARTS {
        peer::start_link(options.clone()).await?.stop().await?;
    }
    Ok(begun.elapsed().as_secs_f64() / STARTS as f64)
}

/// Measures the time from the call that crashes a node to its error.
async fn time_crash() -> peer::Result<f64> {
    let node = ct_peer!({ crashes: Crashes::Ignore }).await?;
    node.call(fill_heap, ()).timeout(UNLIMITED).await?;

    let begun = Instant::now();
    node.call(abort, ()).timeout(UNLIMITED).await.unwrap_err();
    Ok(begun.elapsed().as_secs_f64())
}

/// Measures the copy of a file that is as large as the heap, on the file system of the core file.
fn time_copy() -> peer::Result<f64> {
    let original = priv_dir()?.join("original");
    let copy = original.with_file_name("copy");
    File::create(&original)?.write_all(&vec![1; HEAP_BYTES])?;

    let begun = Instant::now();
    fs::copy(&original, &copy)?;
    let seconds = begun.elapsed().as_secs_f64();

    fs::remove_file(original)?;
    fs::remove_file(copy)?;
    Ok(seconds)
}
