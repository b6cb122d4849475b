//! Runs a command that builds a program. The keeper is its parent, so that the build does not
//! outlive the tests.

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_node::protocol::link::reader::Reader;

use super::client::{self, SpawnRequest, Spawned};
use crate::output::tail::Tail;

/// Number of output lines that the error of a failed build includes.
const LINES: usize = 40;

/// Returns the end of the command's standard output. On failure, returns its error output.
pub(crate) async fn output(request: SpawnRequest) -> Result<Tail, String> {
    io_thread::run(run(request))
        .await
        .ok_or("the I/O thread has finished")?
}

async fn run(request: SpawnRequest) -> Result<Tail, String> {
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
    let (printed, words) = tokio::join!(read(printed), read(errors));
    match process.ended().await {
        Reason::Exited(0) => Ok(printed),
        reason => Err(format!("{reason}\n{}", words.lines(LINES))),
    }
}

async fn read(pipe: std::os::fd::OwnedFd) -> Tail {
    let (mut tail, mut buffer) = (Tail::default(), vec![0; 4 << 10]);
    if let Ok(reader) = Reader::new(pipe) {
        while let Ok(bytes @ 1..) = reader.read(&mut buffer).await {
            tail.push(&buffer[..bytes]);
        }
    }
    tail
}
