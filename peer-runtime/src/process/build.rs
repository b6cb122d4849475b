//! Runs a command that builds a program. The keeper is its parent, so that the build does not
//! outlive the tests.

use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, setting};
use peer_node::protocol::link::reader::Reader;

use super::client::{self, SpawnRequest, Spawned};
use crate::output::tail::Tail;

/// Number of output lines that the error of a failed build includes.
const LINES: usize = 40;

/// How many bytes of each output are kept. Cargo prints a message for every package, and that of
/// the program need not be the last one.
const KEPT: usize = 16 << 20;

/// How long a build may take, including its wait for the lock of another cargo.
pub(crate) fn limit() -> Duration {
    setting::extended(Duration::from_secs(60 * 60))
}

/// A command that has ended before its deadline.
#[derive(Debug)]
pub(crate) struct Finished {
    /// The end of its standard output.
    pub(crate) output: Tail,
    /// Its exit status and its error output, if it has failed.
    pub(crate) failure: Option<String>,
}

/// Returns the end of the command's standard output. On failure, returns its error output.
pub(crate) async fn output(request: SpawnRequest) -> Result<Tail, String> {
    let Finished { output, failure } = finish(request).await?;
    failure.map_or(Ok(output), Err)
}

/// Fails only if the command does not start, or does not end in time.
pub(crate) async fn finish(request: SpawnRequest) -> Result<Finished, String> {
    io_thread::run(run(request, limit()))
        .await
        .ok_or("the I/O thread has finished")?
}

async fn run(request: SpawnRequest, limit: Duration) -> Result<Finished, String> {
    let spawned = client::spawn(request, None)
        .await
        .map_err(|error| error.to_string())?;
    let Spawned {
        process,
        frames: Some(printed),
        console: Some(errors),
        ..
    } = spawned
    else {
        unreachable!("a build has separate outputs");
    };
    let (mut output, mut words) = (Tail::of(KEPT), Tail::of(KEPT));
    let finished = async {
        tokio::join!(read(printed, &mut output), read(errors, &mut words));
        process.ended().await
    };
    let deadline = Deadline::after(limit);
    let reason = tokio::select! {
        reason = finished => Some(reason),
        _ = deadline.passed() => None,
    };
    match reason {
        Some(Reason::Exited(0)) => Ok(Finished {
            output,
            failure: None,
        }),
        Some(reason) => Ok(Finished {
            output,
            failure: Some(format!("{reason}\n{}", words.lines(LINES))),
        }),
        None => {
            process.kill();
            Err(format!(
                "it did not finish within {limit:?} (PEER_TIMETRAP_FACTOR multiplies this \
                 limit)\n{}",
                words.lines(LINES)
            ))
        }
    }
}

async fn read(pipe: std::os::fd::OwnedFd, tail: &mut Tail) {
    let mut buffer = vec![0; 4 << 10];
    if let Ok(reader) = Reader::new(pipe) {
        while let Ok(bytes @ 1..) = reader.read(&mut buffer).await {
            tail.push(&buffer[..bytes]);
        }
    }
}

#[cfg(test)]
mod tests {
    use peer_base::util::threads;

    use super::*;

    #[test]
    fn a_build_ends_at_its_deadline() {
        let request = SpawnRequest::new("sleep", vec!["60".into()]);
        let result = threads::block_on(io_thread::run(run(request, Duration::ZERO)));
        let error = result.unwrap().unwrap_err();
        assert!(error.contains("did not finish"), "{error}");
    }
}
