//! The relay, which is the remote end of a connection to a host. It spawns processes through its
//! own keeper, and forwards their pipes. When the relay exits for any reason, its keeper kills all
//! processes that the relay spawned.
//!
//! The relay exits when its standard input closes, or when the origin's heartbeats stop.

use std::collections::HashMap;
use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;

use peer_base::diag::reason::Reason;
use peer_base::util::mutex::Mutex;
use peer_base::util::{io_thread, threads};
use peer_keeper::wire::{ChildExit, ProcessEvent, ProcessRequest};
use peer_node::protocol::link::reader::AsyncFdReader;
use peer_node::protocol::wire::frame::FrameStream;
use peer_node::protocol::wire::{MAGIC, PROTOCOL_VERSION};
use rustix::process::Signal;
use rustix::stdio;
use rustix::termios::{self, OptionalActions};
use tokio::sync::watch;

use super::directory::{self, RelayDirectory};
use super::incoming_file::IncomingFile;
use super::multiplexer::PipeMultiplexer;
use super::{fetch, network};
use crate::hosts::wire::{
    FromRelay, MAX_RELAY_FRAME_BYTES, PORTABLE_RELAY_FLAG, PROBE_FLAG, PipeId, RELAY_FLAG,
    RelayHello, RelaySpawnFailure, RelaySpawnRequest, RelayedPipe, ToRelay,
};
use crate::options::EnvValue;
use crate::os::loader::{self, LIBRARY_PATH, PORTABLE_SUFFIX};
use crate::os::{self, secure_dir};
use crate::process::client::{
    self, OutputPipes, SpawnRequest, SpawnedProcess, StdinMode, SupervisedProcess,
};
use crate::resources;

/// The lowest descriptor number for the connection. Lower numbers belong to the standard streams.
const FIRST_FREE_FD: i32 = 3;

struct Relay {
    multiplexer: Arc<PipeMultiplexer>,
    processes: Mutex<HashMap<u64, Arc<SupervisedProcess>>>,
    /// The channel to the thread that writes incoming files.
    file_writer: std::sync::mpsc::Sender<IncomingFile>,
    /// The relay's directory. It becomes `None` when the relay shuts down.
    directory: Mutex<Option<RelayDirectory>>,
}

/// Runs this process as a relay if its arguments request that. The relay serves the origin over
/// standard input and output, and exits when the origin disconnects.
pub(crate) fn run_relay_if_asked(args: &[OsString]) {
    let served = match args {
        [_, flag] if flag == RELAY_FLAG => {
            os::ignore_sigpipe();
            io_thread::handle()
                .block_on(io_thread::run(run()))
                .unwrap_or(Ok(()))
        }
        [own, flag] if flag == PORTABLE_RELAY_FLAG => {
            let path = loader::library_path(PORTABLE_SUFFIX, std::env::var_os(LIBRARY_PATH));
            Err(client::replace_process(
                own,
                &[RELAY_FLAG.into()],
                &[(LIBRARY_PATH, &path)],
            ))
        }
        [_, flag] if flag == PROBE_FLAG => Ok(()),
        _ => return,
    };
    if let Err(error) = served {
        // Fails if standard error is closed.
        let _ = writeln!(io::stderr(), "peer: {error}");
        os::exit_now(1);
    }
    os::exit_now(0)
}

async fn run() -> io::Result<()> {
    let (input, output) = take_descriptors()?;
    let network = network::describe()?;
    let directory = RelayDirectory::create()?;
    let trunk = Arc::new(PipeMultiplexer::new());
    trunk.outbox.open(output)?;
    trunk.outbox.send(MAGIC);
    let portable = loader::library_path_variable().map(|(_, folder)| folder.to_owned());
    trunk.send_control(FromRelay::Hello(Box::new(RelayHello {
        protocol: PROTOCOL_VERSION,
        directory: directory.path().into(),
        portable_folder: portable,
        programs_directory: directory.programs_path().into(),
        library_path: std::env::var_os(LIBRARY_PATH),
        network,
    })));
    io_thread::spawn(directory::keep_build_cached());
    let upkeep = trunk.spawn_sender();
    let (files, new) = std::sync::mpsc::channel();
    let writes = Arc::clone(&trunk);
    // Write files on a separate thread, so that a slow disk cannot block the I/O thread.
    threads::spawn("peer-files", move || {
        new.into_iter()
            .for_each(|file: IncomingFile| file.write(&writes))
    })?;
    let relay = Arc::new(Relay {
        multiplexer: trunk,
        processes: Mutex::default(),
        file_writer: files,
        directory: Mutex::new(Some(directory)),
    });
    relay
        .multiplexer
        .receive(
            &AsyncFdReader::new(input)?,
            &mut FrameStream::frames(MAX_RELAY_FRAME_BYTES),
            |message| relay.handle_message(message),
        )
        .await;
    io_thread::abort(&upkeep.abort_handle());
    // End all processes before removing the directory, because they may still be writing to it.
    client::end_keeper();
    let directory = relay.directory.lock().take();
    directory.map_or(Ok(()), RelayDirectory::clean_up)
}

/// Moves the connection from standard input and output to new descriptors, and redirects both
/// streams to `/dev/null`.
fn take_descriptors() -> io::Result<(OwnedFd, OwnedFd)> {
    if io::stdin().is_terminal() {
        return Err(io::Error::other(
            "standard input is a terminal, which would corrupt binary data",
        ));
    }
    // `srun --unbuffered` connects standard output, but not standard input, to a terminal. Switch
    // that terminal to raw mode, so that it does not alter the bytes.
    if let Ok(mut terminal) = termios::tcgetattr(stdio::stdout()) {
        terminal.make_raw();
        termios::tcsetattr(stdio::stdout(), OptionalActions::Now, &terminal)?;
    }
    let input = rustix::io::fcntl_dupfd_cloexec(stdio::stdin(), FIRST_FREE_FD)?;
    let output = rustix::io::fcntl_dupfd_cloexec(stdio::stdout(), FIRST_FREE_FD)?;
    let null = std::fs::File::options()
        .read(true)
        .write(true)
        .open("/dev/null")?;
    stdio::dup2_stdin(&null)?;
    stdio::dup2_stdout(&null)?;
    for fd in [&input, &output] {
        rustix::io::ioctl_fionbio(fd, true)?;
    }
    Ok((input, output))
}

impl Relay {
    fn handle_message(self: &Arc<Self>, message: ToRelay) {
        match message {
            // Ignore the error if the host has no such directory.
            ToRelay::SetCurrentDir(directory) => drop(std::env::set_current_dir(directory)),
            ToRelay::WriteFile {
                number,
                path,
                mode,
                is_link,
            } => {
                let content = self.multiplexer.open_incoming(PipeId {
                    process: number,
                    pipe: RelayedPipe::Input,
                });
                // Sending fails if the writer thread is not running. The origin then times out.
                let _ = self.file_writer.send(IncomingFile {
                    number,
                    path: path.into(),
                    mode,
                    is_link,
                    content,
                });
            }
            ToRelay::CleanUpDirectory { directory, keeps } => {
                let removed = self
                    .directory
                    .lock()
                    .as_mut()
                    .and_then(|own| own.release_subdirectory(directory, keeps));
                if let Some(removed) = removed {
                    // The removal fails if a process is still writing to the directory. The relay
                    // tries again when it exits.
                    drop(tokio::task::spawn_blocking(move || {
                        resources::remove(&removed)
                    }));
                }
            }
            ToRelay::Fetch { number, directory } => {
                let trunk = Arc::clone(&self.multiplexer);
                tokio::task::spawn_blocking(move || {
                    trunk.send_control(FromRelay::Fetched {
                        number,
                        files: fetch::read_directory(directory.as_ref()),
                    })
                });
            }
            ToRelay::Shutdown => drop(
                self.directory
                    .lock()
                    .as_mut()
                    .map(RelayDirectory::mark_clean_shutdown),
            ),
            ToRelay::Spawn { process, spawn } => drop(io_thread::spawn(
                Arc::clone(self).spawn_and_supervise(process, spawn),
            )),
            ToRelay::Process {
                process: id,
                request,
            } => {
                let Some(process) = self.processes.lock().get(&id).cloned() else {
                    return;
                };
                match request {
                    // Ignore this request. If a process was stopped at its spawn for tracing, the
                    // relay resumes it without being asked.
                    ProcessRequest::Release => {}
                    ProcessRequest::Examine(look) => {
                        let (condition, tracing_remark) =
                            (process.condition(look), process.tracing_note());
                        self.report_event(
                            id,
                            ProcessEvent::Examined {
                                condition,
                                tracing_remark,
                            },
                        );
                    }
                    ProcessRequest::Kill => process.kill(),
                    ProcessRequest::Signal { pid, signal } => process.signal(pid, signal),
                    ProcessRequest::Pause { turn } => {
                        self.pause_or_resume(id, turn, async move { process.pause().await })
                    }
                    ProcessRequest::Resume { turn } => {
                        self.pause_or_resume(id, turn, async move { process.resume().await })
                    }
                }
            }
        }
    }

    fn pause_or_resume(
        self: &Arc<Self>,
        process: u64,
        turn: u32,
        change: impl Future<Output = io::Result<()>> + Send + 'static,
    ) {
        let relay = Arc::clone(self);
        io_thread::spawn(async move {
            // An error without an errno means that the keeper did not answer. In that case the
            // origin times out too.
            let errno = change
                .await
                .err()
                .map(|error| error.raw_os_error().unwrap_or_default());
            relay.report_event(process, ProcessEvent::Paused { turn, errno });
        });
    }

    fn report_event(&self, process: u64, event: ProcessEvent) {
        self.multiplexer
            .send_control(FromRelay::Process { process, event });
    }

    /// Spawns a process, and reports its events to the origin until the process and all its
    /// descendants have exited.
    async fn spawn_and_supervise(self: Arc<Self>, id: u64, spawn: RelaySpawnRequest) {
        let name = spawn.name.clone();
        let spawned = match prepare_spawn_request(spawn) {
            Ok(request) => client::spawn_relayed(request, name.as_deref()).await,
            Err(error) => Err(error),
        };
        let SpawnedProcess {
            process,
            stdin,
            frames,
            console,
        } = match spawned {
            Ok(spawned) => spawned,
            Err(error) => {
                return self.multiplexer.send_control(FromRelay::Spawned {
                    process: id,
                    outcome: Err(to_spawn_failure(&error)),
                });
            }
        };
        self.processes.lock().insert(id, Arc::clone(&process));
        let (ended, ending) = watch::channel(false);
        let pipe = |pipe| PipeId { process: id, pipe };
        let input = self
            .multiplexer
            .forward_to_fd(pipe(RelayedPipe::Input), stdin);
        self.multiplexer.send_control(FromRelay::Spawned {
            process: id,
            outcome: Ok(process.pid),
        });
        let drain = |which, fd| {
            self.multiplexer
                .forward_from_fd(pipe(which), fd, ending.clone())
        };
        let outputs = [
            frames.map(|fd| drain(RelayedPipe::Frames, fd)),
            console.map(|fd| drain(RelayedPipe::Console, fd)),
        ];
        let exit = match process.ended().await {
            Reason::Exited(status) => ChildExit::Status(status),
            Reason::Killed(signal) => ChildExit::Signal(signal),
            // The relay's keeper was lost, so the kernel has killed the process.
            _ => ChildExit::Signal(Signal::KILL.as_raw()),
        };
        if exit == ChildExit::Signal(Signal::KILL.as_raw()) && process.ran_out_of_memory() {
            self.multiplexer
                .send_control(FromRelay::OutOfMemory { process: id });
        }
        let failed = process
            .keeper_error()
            .map(|error| ProcessEvent::KeeperFailed(error.to_owned()));
        self.report_event(id, failed.unwrap_or(ProcessEvent::Exited(exit)));
        if let Some(report) = process.crash_report(&process.ended().await).await {
            self.multiplexer.send_control(FromRelay::Crashed {
                process: id,
                report,
            });
        }
        let leaked = process.gone().await;
        process
            .crashed_children()
            .into_iter()
            .for_each(|child| self.report_event(id, ProcessEvent::ChildCrashed(child)));
        self.processes.lock().remove(&id);
        // Tell the forwarding tasks to send the remaining output, which must precede the `Gone`
        // event. This send fails if those tasks have already finished.
        let _ = ended.send(true);
        for output in outputs.into_iter().flatten() {
            let _ = output.await; // A task that panicked has nothing more to send.
        }
        io_thread::abort(&input.abort_handle());
        self.report_event(id, ProcessEvent::Gone { leaked });
    }
}

fn prepare_spawn_request(spawn: RelaySpawnRequest) -> io::Result<SpawnRequest> {
    let RelaySpawnRequest {
        program,
        arg0,
        args,
        env,
        current_dir,
        makes_dir,
        has_input,
        has_frames,
        ..
    } = spawn;
    if let Some(directory) = current_dir.as_deref().filter(|_| makes_dir) {
        let directory = Path::new(directory);
        let made = directory
            .parent()
            .map_or(Ok(()), secure_dir::create_or_open);
        made.and_then(|()| secure_dir::create_or_open(directory))
            .map_err(|error| {
                let what = format!(
                    "cannot create its directory `{}`: {error}",
                    directory.display()
                );
                io::Error::new(io::ErrorKind::NotADirectory, what)
            })?;
    }
    let env = env
        .into_iter()
        .map(|(name, value)| (name, EnvValue::from(value)))
        .collect();
    let stdin = if has_input {
        StdinMode::Pipe
    } else {
        StdinMode::Null
    };
    let output = if has_frames {
        OutputPipes::Separate
    } else {
        OutputPipes::Console
    };
    let current_dir = current_dir.map(Into::into);
    Ok(SpawnRequest {
        arg0,
        env,
        current_dir,
        stdin,
        output,
        ..SpawnRequest::new(program, args)
    })
}

fn to_spawn_failure(error: &io::Error) -> RelaySpawnFailure {
    match error.raw_os_error() {
        Some(errno) => RelaySpawnFailure::Os(errno),
        None if error.kind() == io::ErrorKind::NotADirectory => {
            RelaySpawnFailure::WorkingDirectory(error.to_string())
        }
        None => RelaySpawnFailure::Other(error.to_string()),
    }
}
