//! Starts a relay on a host, and copies this executable there if the host does not have it.

use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::{Deadline, SIGKILL_TIMEOUT};
use peer_node::protocol::link::reader::AsyncFdReader;
use peer_node::protocol::wire::frame::{FrameStream, StreamItem};
use peer_node::protocol::wire::{PROTOCOL_VERSION, message};
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use tokio::io::Interest;

use super::launcher::{LauncherOutput, LauncherProcess, MAX_LAUNCHER_OUTPUT_BYTES};
use super::portable_copy;
use super::upload::ExecutableUpload;
use crate::hosts::command::{self, FILE_REQUEST_PREFIX, RelayExecutable};
use crate::hosts::failure::{HostFailure, HostProblem};
use crate::hosts::placement;
use crate::hosts::wire::{FromRelay, MAX_RELAY_FRAME_BYTES, RelayHello, RelayMessage};
use crate::options::Host;
use crate::os;

/// How long a host may take to become ready for nodes, measured from the start of a launcher such
/// as `ssh`. The launcher may have to copy the executable, pull an image or wait in a queue. The
/// limit is below a test's default time limit, so that the report can include the launcher's
/// output.
const DEFAULT_HOST_TIMEOUT: Duration = Duration::from_secs(50);
/// The initial and the maximum delay before `ssh` tries to connect again. Each actual delay varies
/// randomly around the current value.
const SSH_RETRY_DELAYS: std::ops::RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(3);

/// A connection to a relay that has sent its hello message.
pub(super) struct StartedRelay {
    /// The program that connects to the host, such as `ssh`.
    pub(super) launcher: LauncherProcess,
    pub(super) hello: RelayHello,
    pub(super) input: OwnedFd,
    pub(super) output: AsyncFdReader,
    pub(super) stream: FrameStream,
}

/// Starts a relay on `host`. If the host is created for a single peer, it is labelled with the name
/// `peer`.
pub(super) async fn start_relay(host: &Host, peer: &str) -> Result<StartedRelay, HostFailure> {
    let limit = host.configured_timeout().unwrap_or(DEFAULT_HOST_TIMEOUT);
    let deadline = Deadline::after(limit);
    let (mut retries, mut backoff) = (0, *SSH_RETRY_DELAYS.start());
    loop {
        let failure = match start_relay_once(host, peer, deadline, limit).await {
            Ok(greeted) => return Ok(greeted),
            Err(failure) => failure,
        };
        // Randomize the delay, so that test processes that were refused at the same time do not all
        // retry at the same time.
        let pause = backoff.mul_f64(UnwrapErr(SysRng).random_range(0.5..1.5));
        if retries >= failure.max_retries() || pause >= deadline.remaining() {
            return Err(failure);
        }
        Deadline::after(pause).wait().await;
        (retries, backoff) = (retries + 1, (backoff * 2).min(*SSH_RETRY_DELAYS.end()));
    }
}

async fn start_relay_once(
    host: &Host,
    peer: &str,
    deadline: Deadline,
    limit: Duration,
) -> Result<StartedRelay, HostFailure> {
    let launcher_name = host.launcher_program().to_string_lossy().into_owned();
    let of = if placement::is_placed(host) {
        " of PEER_PLACEMENT"
    } else {
        ""
    };
    let fail = |problem, said: &LauncherOutput| HostFailure {
        host: format!("`{host}`{of}"),
        launcher: launcher_name.clone(),
        problem,
        launcher_output: said.text(),
    };
    let said = LauncherOutput::default();
    let other = |error: io::Error| fail(HostProblem::Other(error.to_string()), &said);
    let folder = match host.is_container() {
        // Copy the executable off the I/O thread, because it may be large.
        true => tokio::task::spawn_blocking(portable_copy::create_or_reuse)
            .await
            .map_err(io::Error::other)
            .and_then(|copied| copied),
        false => Ok(PathBuf::new()),
    };
    let folder = folder.map_err(other)?;
    let request = command::launcher_request(
        host,
        RelayExecutable {
            portable_folder: &folder,
            build_id: os::build_id(),
        },
        peer,
    );
    let spawned = LauncherProcess::spawn(request, host.is_per_peer()).await;
    let (launcher, stdin, output) = spawned.map_err(|error| {
        fail(
            HostProblem::LauncherNotExecuted(error.kind(), error.to_string()),
            &said,
        )
    })?;
    let said = launcher.recent_output.clone();
    let mut stream = FrameStream::text_then_frames(MAX_RELAY_FRAME_BYTES);
    let greeted = tokio::select! {
        greeted = receive_hello(stdin, &output, &mut stream, &said) => greeted,
        () = deadline.wait() => Err(HostProblem::TimedOut(limit)),
    };
    let mut problem = match greeted {
        Ok((hello, input)) => {
            // Discard the launcher's output so far, because it cannot explain a later disconnect.
            said.clear();
            return Ok(StartedRelay {
                launcher,
                hello,
                input,
                output,
                stream,
            });
        }
        Err(problem) => problem,
    };
    if problem == HostProblem::LauncherEnded(Reason::ConnectionClosed)
        && let Some(reason) = launcher.ended_within(SIGKILL_TIMEOUT).await
    {
        problem = HostProblem::LauncherEnded(reason);
    }
    launcher.terminate_and_wait(SIGKILL_TIMEOUT).await;
    Err(fail(problem, &said))
}

/// Waits for the relay's hello message. If the host asks for the executable, sends that first.
async fn receive_hello(
    input: OwnedFd,
    output: &AsyncFdReader,
    stream: &mut FrameStream,
    said: &LauncherOutput,
) -> Result<(RelayHello, OwnedFd), HostProblem> {
    let failed = |error: io::Error| HostProblem::Other(error.to_string());
    let input = os::register_async_fd(input, Interest::WRITABLE).map_err(failed)?;
    let (mut line, mut upload) = (Vec::new(), ExecutableUpload::default());
    loop {
        match stream
            .next()
            .map_err(|problem| HostProblem::Other(problem.to_string()))?
        {
            // A login shell may print something first.
            Some(StreamItem::Console(text)) => {
                line.extend_from_slice(text);
                while let Some(end) = line.iter().position(|byte| *byte == b'\n') {
                    let rest = line.split_off(end + 1);
                    if let Some(request) = line.strip_prefix(FILE_REQUEST_PREFIX.as_bytes()) {
                        upload
                            .send_next_file(String::from_utf8_lossy(request).trim_end(), &input)
                            .await
                            .map_err(failed)?;
                    } else {
                        said.append(&line);
                    }
                    line = rest;
                }
                // Treat an overlong line as plain output, since a request for a file is never this
                // long.
                if line.len() > MAX_LAUNCHER_OUTPUT_BYTES {
                    said.append(&std::mem::take(&mut line));
                }
                tokio::task::yield_now().await;
            }
            Some(StreamItem::Frame(frame)) => {
                return match message::decode::<RelayMessage<FromRelay>>(frame) {
                    Ok((RelayMessage::Control(FromRelay::Hello(hello)), _))
                        if hello.protocol == PROTOCOL_VERSION =>
                    {
                        Ok((*hello, input.into_inner()))
                    }
                    _ => Err(HostProblem::Other(
                        "peer's helper process on the host has another version of `peer`"
                            .to_owned(),
                    )),
                };
            }
            None => match output.read(stream.unfilled_mut()).await {
                Ok(bytes @ 1..) => stream.mark_filled(bytes),
                _ => {
                    said.append(&line);
                    return Err(HostProblem::LauncherEnded(Reason::ConnectionClosed));
                }
            },
        }
    }
}
