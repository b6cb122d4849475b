//! Starts a relay on a host, and copies this executable there if the host does not have it.

use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::{Deadline, KILLED};
use peer_node::protocol::link::reader::Reader;
use peer_node::protocol::wire::frame::{Item, Stream};
use peer_node::protocol::wire::{PROTOCOL, message};
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use tokio::io::Interest;

use super::launcher::{KEPT, LauncherProcess, Said};
use super::portable;
use super::upload::Upload;
use crate::hosts::command::{self, Executable, NEEDS};
use crate::hosts::failure::{HostFailure, HostProblem};
use crate::hosts::placement;
use crate::hosts::wire::{FromRelay, LIMIT, RelayHello, Relayed};
use crate::options::Host;
use crate::os;

/// How long a host may take to become ready for nodes, measured from the start of a launcher such
/// as `ssh`. The launcher may have to copy the executable, pull an image or wait in a queue. The
/// limit is below a test's default time limit, so that the report can include the launcher's
/// output.
const HOST_WAIT: Duration = Duration::from_secs(50);
/// The initial and the maximum delay before `ssh` tries to connect again. Each actual delay varies
/// randomly around the current value.
const SSH_RETRY: std::ops::RangeInclusive<Duration> =
    Duration::from_millis(100)..=Duration::from_secs(3);

/// A connection to a relay that has sent its hello message.
pub(super) struct Greeted {
    /// The program that connects to the host, such as `ssh`.
    pub(super) launcher: LauncherProcess,
    pub(super) hello: RelayHello,
    pub(super) input: OwnedFd,
    pub(super) output: Reader,
    pub(super) stream: Stream,
}

/// Starts a relay on `host`. If the host is created for a single peer, it is labelled with the name
/// `peer`.
pub(super) async fn greet(host: &Host, peer: &str) -> Result<Greeted, HostFailure> {
    let limit = host.chosen_timeout().unwrap_or(HOST_WAIT);
    let deadline = Deadline::after(limit);
    let (mut retries, mut backoff) = (0, *SSH_RETRY.start());
    loop {
        let failure = match attempt(host, peer, deadline, limit).await {
            Ok(greeted) => return Ok(greeted),
            Err(failure) => failure,
        };
        // Randomize the delay, so that test processes that were refused at the same time do not all
        // retry at the same time.
        let pause = backoff.mul_f64(UnwrapErr(SysRng).random_range(0.5..1.5));
        if retries >= failure.retries() || pause >= deadline.left() {
            return Err(failure);
        }
        Deadline::after(pause).passed().await;
        (retries, backoff) = (retries + 1, (backoff * 2).min(*SSH_RETRY.end()));
    }
}

async fn attempt(
    host: &Host,
    peer: &str,
    deadline: Deadline,
    limit: Duration,
) -> Result<Greeted, HostFailure> {
    let launcher_name = host.program().to_string_lossy().into_owned();
    let of = if placement::is_placed(host) {
        " of PEER_PLACEMENT"
    } else {
        ""
    };
    let fail = |problem, said: &Said| HostFailure {
        host: format!("`{host}`{of}"),
        launcher: launcher_name.clone(),
        problem,
        said: said.text(),
    };
    let said = Said::default();
    let other = |error: io::Error| fail(HostProblem::Other(error.to_string()), &said);
    let folder = match host.is_container() {
        // Copy the executable off the I/O thread, because it may be large.
        true => tokio::task::spawn_blocking(portable::copy)
            .await
            .map_err(io::Error::other)
            .and_then(|copied| copied),
        false => Ok(PathBuf::new()),
    };
    let folder = folder.map_err(other)?;
    let request = command::connector(
        host,
        Executable {
            folder: &folder,
            build: os::build_id(),
        },
        peer,
    );
    let spawned = LauncherProcess::spawn(request, host.is_per_peer()).await;
    let (launcher, stdin, output) = spawned.map_err(|error| {
        fail(
            HostProblem::NotExecuted(error.kind(), error.to_string()),
            &said,
        )
    })?;
    let said = launcher.said.clone();
    let mut stream = Stream::text(LIMIT);
    let greeted = tokio::select! {
        greeted = hear(stdin, &output, &mut stream, &said) => greeted,
        () = deadline.passed() => Err(HostProblem::TimedOut(limit)),
    };
    let mut problem = match greeted {
        Ok((hello, input)) => {
            // Discard the launcher's output so far, because it cannot explain a later disconnect.
            said.clear();
            return Ok(Greeted {
                launcher,
                hello,
                input,
                output,
                stream,
            });
        }
        Err(problem) => problem,
    };
    if problem == HostProblem::Ended(Reason::ConnectionClosed)
        && let Some(reason) = launcher.ended_within(KILLED).await
    {
        problem = HostProblem::Ended(reason);
    }
    launcher.finish(KILLED).await;
    Err(fail(problem, &said))
}

/// Waits for the relay's hello message. If the host asks for the executable, sends that first.
async fn hear(
    input: OwnedFd,
    output: &Reader,
    stream: &mut Stream,
    said: &Said,
) -> Result<(RelayHello, OwnedFd), HostProblem> {
    let failed = |error: io::Error| HostProblem::Other(error.to_string());
    let input = os::watch(input, Interest::WRITABLE).map_err(failed)?;
    let (mut line, mut upload) = (Vec::new(), Upload::default());
    loop {
        match stream
            .next()
            .map_err(|problem| HostProblem::Other(problem.to_string()))?
        {
            // A login shell may print something first.
            Some(Item::Console(text)) => {
                line.extend_from_slice(text);
                while let Some(end) = line.iter().position(|byte| *byte == b'\n') {
                    let rest = line.split_off(end + 1);
                    if let Some(request) = line.strip_prefix(NEEDS.as_bytes()) {
                        upload
                            .answer(String::from_utf8_lossy(request).trim_end(), &input)
                            .await
                            .map_err(failed)?;
                    } else {
                        said.add(&line);
                    }
                    line = rest;
                }
                // Treat an overlong line as plain output, since a request for a file is never this
                // long.
                if line.len() > KEPT {
                    said.add(&std::mem::take(&mut line));
                }
                tokio::task::yield_now().await;
            }
            Some(Item::Frame(frame)) => {
                return match message::decode::<Relayed<FromRelay>>(frame) {
                    Ok((Relayed::Control(FromRelay::Hello(hello)), _))
                        if hello.protocol == PROTOCOL =>
                    {
                        Ok((*hello, input.into_inner()))
                    }
                    _ => Err(HostProblem::Other(
                        "peer's helper process on the host has another version of `peer`"
                            .to_owned(),
                    )),
                };
            }
            None => match output.read(stream.spare()).await {
                Ok(bytes @ 1..) => stream.filled(bytes),
                _ => {
                    said.add(&line);
                    return Err(HostProblem::Ended(Reason::ConnectionClosed));
                }
            },
        }
    }
}
