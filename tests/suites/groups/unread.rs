//! A node prints more than the reader of the run reads.

use std::io::Write;

use peer::prelude::*;

use crate::trace;

/// Long lines, since each costs time on a busy machine.
const LINE: usize = 16 << 10;

#[remote]
fn print(lines: usize) {
    let mut out = std::io::stdout().lock();
    let line = "0".repeat(LINE);
    for _ in 0..lines {
        writeln!(out, "{line}").unwrap();
    }
    out.flush().unwrap();
}

#[peer_group(sequence, timetrap = "off")]
mod of_a_test {
    use super::*;

    #[end_per_testcase]
    async fn end_per_testcase(status: peer::TestStatus) {
        trace(&format!("{status:?}"));
    }

    #[peer_test(nodes = 1)]
    async fn prints(nodes: Nodes) -> peer::Result {
        trace(&format!("node {}", nodes[0].os_pid().unwrap()));
        nodes[0]
            .call(print, (20 << 6,))
            .timeout(peer::UNLIMITED)
            .await?;
        Ok(())
    }

    /// Its time limit expires while the output is still unread.
    #[peer_test(timetrap = "300ms")]
    async fn hangs() {
        std::future::pending().await
    }
}
