//! Checks that a process keeps its clock when it executes another program.

use std::time::SystemTime;

use peer::prelude::*;

use crate::clocks::programs::{read_answer, start_shell};
use crate::clocks::{HOUR, unix_millis};

/// A shell command that answers with the time in seconds.
pub const ANSWER_WITH_DATE: &str = "date '+= %s'";

/// Asserts that the next answer is a time on a clock that was advanced by an hour.
pub async fn assert_date_is_ahead(program: &Peer) {
    let seconds = read_answer(program).await[0];
    let in_half_an_hour = unix_millis(SystemTime::now() + HOUR / 2) / 1000;
    assert!(seconds > in_half_an_hour, "{seconds} is not ahead");
}

/// In each round, pauses a shell ten times and then kills it, while it executes programs.
pub async fn disturb_execs(rounds: usize) -> peer::Result {
    // If `date` fails, the answer 0 fails the test.
    let job = format!("while env -i {ANSWER_WITH_DATE}; do :; done; echo = 0");
    let script = format!("read _; for _ in 1 2 3 4; do ({job}) & done; wait");
    let shell = start_shell(&script).await;
    shell.clock().advance(HOUR).await?;

    for _ in 0..rounds {
        shell.input("\n")?;
        for _ in 0..10 {
            assert_date_is_ahead(&shell).await;
            shell.pause().await?;
            shell.resume().await?;
        }
        shell.kill().await?;
        shell.restart().await?;
    }

    // This fails if a process has missed its clock.
    Ok(shell.clock().heal().await?)
}
