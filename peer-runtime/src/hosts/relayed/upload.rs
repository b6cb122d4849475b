//! Sends this executable to a host that has no relay yet. The script `hosts/command/start.sh` asks
//! for one file at a time.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::io;
use std::os::fd::OwnedFd;

use peer_base::diag::reason::Reason;
use peer_node::protocol::link::reader::AsyncFdReader;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::{multiplexer, portable_copy};
use crate::options::resolved::ResolvedOptions;
use crate::os::loader::{EXECUTABLE, PORTABLE_SUFFIX};
use crate::os::{self, processes};
use crate::process::client::{self, OutputPipes, SpawnRequest, SpawnedProcess, StdinMode};
use crate::process::launch;

/// Limits the number of concurrent uploads, because each upload holds the executable in memory.
static UPLOAD_PERMITS: Semaphore = Semaphore::const_new(4);

#[derive(Default)]
pub(super) struct ExecutableUpload {
    /// The destination folder on the host.
    folder: String,
    /// The name and content of each file that the host still needs.
    files: VecDeque<(OsString, Vec<u8>)>,
    permit: Option<SemaphorePermit<'static>>,
}

impl ExecutableUpload {
    /// Sends the next file. `request` is the host's request line, which names its CPU architecture,
    /// its decompression program, and the destination folder.
    pub(super) async fn send_next_file(
        &mut self,
        request: &str,
        input: &AsyncFd<OwnedFd>,
    ) -> io::Result<()> {
        let mut words = request.splitn(3, ' ');
        let [machine, unpacker, folder] = [(); 3].map(|()| words.next().unwrap_or_default());
        let own = rustix::system::uname()
            .machine()
            .to_string_lossy()
            .into_owned();
        if machine != own {
            return Err(io::Error::other(format!(
                "its processor has another architecture: {machine}, not {own}"
            )));
        }
        if self.permit.is_none() {
            self.permit = UPLOAD_PERMITS.acquire().await.ok();
        }
        if folder != self.folder {
            folder.clone_into(&mut self.folder);
            let folder = folder.to_owned();
            let read = move || match folder.ends_with(PORTABLE_SUFFIX) {
                true => portable_copy::read_files(&folder),
                false => Ok(vec![(
                    EXECUTABLE.into(),
                    std::fs::read(processes::own_executable())?,
                )]),
            };
            // Read the files off the I/O thread, because they are large.
            self.files = tokio::task::spawn_blocking(read).await??.into();
        }
        let lost = || {
            io::Error::other(format!(
                "the uploaded copy in `{folder}` has disappeared from the host"
            ))
        };
        let (name, content) = self.files.pop_front().ok_or_else(lost)?;
        let packed = if unpacker == "zstd" {
            compress(&content).await
        } else {
            None
        };
        let (unpacker, sent) = packed
            .as_ref()
            .map_or(("cat", &content), |packed| ("zstd", packed));
        let line = format!(
            "{} {unpacker} {} {}\n",
            sent.len(),
            content.len(),
            name.display()
        );
        let send = async {
            multiplexer::write_all(input, line.as_bytes()).await?;
            multiplexer::write_all(input, sent).await
        };
        match send.await {
            // The launcher has exited. Ignore the broken pipe, because the launcher's exit status
            // is more informative.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            written => written,
        }
    }
}

/// Compresses `content` with the `zstd` program, or returns `None` if this machine lacks it. The
/// zstd library is not used because it would add a C compilation to every build.
async fn compress(content: &[u8]) -> Option<Vec<u8>> {
    let request = launch::helper_request(&("zstd", ["-1"]).into(), &ResolvedOptions::default());
    let spawned = client::spawn(
        SpawnRequest {
            stdin: StdinMode::Pipe,
            output: OutputPipes::Separate,
            ..request
        },
        None,
    )
    .await;
    let SpawnedProcess {
        process,
        stdin,
        frames,
        ..
    } = spawned.ok()?;
    let (input, output) = (
        os::register_async_fd(stdin, Interest::WRITABLE).ok()?,
        AsyncFdReader::new(frames?).ok()?,
    );
    let (mut packed, mut buffer) = (Vec::new(), vec![0; 64 << 10]);
    let write = async move { multiplexer::write_all(&input, content).await };
    let read = async {
        while let Ok(bytes @ 1..) = output.read(&mut buffer).await {
            packed.extend_from_slice(&buffer[..bytes]);
        }
    };
    tokio::join!(write, read).0.ok()?;
    (process.ended().await == Reason::Exited(0)).then_some(packed)
}
