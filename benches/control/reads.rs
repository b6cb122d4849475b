//! The time of `output()` for an idle peer.

use std::hint::black_box;
use std::io::Read;
use std::time::Instant;

use peer::prelude::*;
use support::bench::table::Table;

use crate::Outcome;

const LINES: usize = 10;
const SAMPLES: usize = 2000;

/// The floor finds an empty pipe, and copies the lines that it has read before.
pub(crate) fn measure(table: &mut Table) -> Outcome {
    let script = format!("seq {LINES}; exec sleep 1000");
    let program = peer::block_on(ct_peer!({ program: ("sh", ["-c", &script]) }))?;
    peer::block_on(program.wait_for_line(LINES.to_string()))?;

    let lines: Vec<String> = program.output().iter().map(ToString::to_string).collect();
    let (mut empty_pipe, _writer) = std::io::pipe()?;
    rustix::io::ioctl_fionbio(&empty_pipe, true)?;

    let mut floors = Vec::new();
    let mut reads = Vec::new();
    for _ in 0..SAMPLES {
        let begun = Instant::now();
        black_box(empty_pipe.read(&mut [0]).is_err());
        black_box(lines.clone());
        floors.push(begun.elapsed().as_secs_f64());

        let begun = Instant::now();
        black_box(program.output());
        reads.push(begun.elapsed().as_secs_f64());
    }

    let floor = table.median("floor_idle_output", &floors, 1e6, "µs", None);
    table.median("idle_output", &reads, 1e6, "µs", Some(floor));
    Ok(peer::block_on(program.kill())?)
}
