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
use peer_keeper::wire::{Exit, ProcessEvent, ProcessRequest};
use peer_node::protocol::link::reader::Reader;
use peer_node::protocol::wire::frame::Stream;
use peer_node::protocol::wire::{MAGIC, PROTOCOL};
use rustix::process::Signal;
use rustix::stdio;
use rustix::termios::{self, OptionalActions};
use tokio::sync::watch;

use super::directory::{self, Directory};
use super::new_file::NewFile;
use super::trunk::Trunk;
use super::{fetch, network};
use crate::hosts::wire::{
    FarSpawn, FarSpawnFailure, FromRelay, LIMIT, PORTABLE_RELAY, PROBE, Pipe, PipeId, RELAY,
    RelayHello, ToRelay,
};
use crate::options::EnvValue;
use crate::os::loader::{self, LIBRARY_PATH, PORTABLE};
use crate::os::{self, secure_dir};
use crate::process::client::{self, Output, Process, SpawnRequest, Spawned, Stdin};
use crate::resources;

/// The lowest descriptor number for the connection. Lower numbers belong to the standard streams.
const FIRST_FREE: i32 = 3;

struct Relay {
    trunk: Arc<Trunk>,
    processes: Mutex<HashMap<u64, Arc<Process>>>,
    /// The channel to the thread that writes incoming files.
    files: std::sync::mpsc::Sender<NewFile>,
    /// The relay's directory. It becomes `None` when the relay shuts down.
    directory: Mutex<Option<Directory>>,
}

/// Runs this process as a relay if its arguments request that. The relay serves the origin over
/// standard input and output, and exits when the origin disconnects.
pub(crate) fn serve_if_asked(args: &[OsString]) {
    let served = match args {
        [_, flag] if flag == RELAY => {
            os::ignore_sigpipe();
            io_thread::handle()
                .block_on(io_thread::run(run()))
                .unwrap_or(Ok(()))
        }
        [own, flag] if flag == PORTABLE_RELAY => {
            let path = loader::library_path(PORTABLE, std::env::var_os(LIBRARY_PATH));
            Err(client::replace(
                own,
                &[RELAY.into()],
                &[(LIBRARY_PATH, &path)],
            ))
        }
        [_, flag] if flag == PROBE => Ok(()),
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
    let directory = Directory::make()?;
    let trunk = Arc::new(Trunk::new());
    trunk.outbox.open(output)?;
    trunk.outbox.send(MAGIC);
    let portable = loader::variable().map(|(_, folder)| folder.to_owned());
    trunk.control(FromRelay::Hello(Box::new(RelayHello {
        protocol: PROTOCOL,
        directory: directory.path().into(),
        portable,
        programs: directory.programs().into(),
        library_path: std::env::var_os(LIBRARY_PATH),
        network,
    })));
    io_thread::spawn(directory::keep_build_cached());
    let upkeep = trunk.begin_upkeep();
    let (files, new) = std::sync::mpsc::channel();
    let writes = Arc::clone(&trunk);
    // Write files on a separate thread, so that a slow disk cannot block the I/O thread.
    threads::spawn("peer-files", move || {
        new.into_iter()
            .for_each(|file: NewFile| file.write(&writes))
    })?;
    let relay = Arc::new(Relay {
        trunk,
        processes: Mutex::default(),
        files,
        directory: Mutex::new(Some(directory)),
    });
    relay
        .trunk
        .receive(
            &Reader::new(input)?,
            &mut Stream::frames(LIMIT),
            |message| relay.obey(message),
        )
        .await;
    io_thread::abort(&upkeep.abort_handle());
    // End all processes before removing the directory, because they may still be writing to it.
    client::end_keeper();
    let directory = relay.directory.lock().take();
    directory.map_or(Ok(()), Directory::end)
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
    let input = rustix::io::fcntl_dupfd_cloexec(stdio::stdin(), FIRST_FREE)?;
    let output = rustix::io::fcntl_dupfd_cloexec(stdio::stdout(), FIRST_FREE)?;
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
    fn obey(self: &Arc<Self>, message: ToRelay) {
        match message {
            // Ignore the error if the host has no such directory.
            ToRelay::Enter(directory) => drop(std::env::set_current_dir(directory)),
            ToRelay::File {
                number,
                path,
                mode,
                is_link,
            } => {
                let content = self.trunk.arriving(PipeId {
                    process: number,
                    pipe: Pipe::Input,
                });
                // Sending fails if the writer thread is not running. The origin then times out.
                let _ = self.files.send(NewFile {
                    number,
                    path: path.into(),
                    mode,
                    is_link,
                    content,
                });
            }
            ToRelay::Clear { directory, keeps } => {
                let removed = self
                    .directory
                    .lock()
                    .as_mut()
                    .and_then(|own| own.clear(directory, keeps));
                if let Some(removed) = removed {
                    // The removal fails if a process is still writing to the directory. The relay
                    // tries again when it exits.
                    drop(tokio::task::spawn_blocking(move || {
                        resources::remove(&removed)
                    }));
                }
            }
            ToRelay::Fetch { number, directory } => {
                let trunk = Arc::clone(&self.trunk);
                tokio::task::spawn_blocking(move || {
                    trunk.control(FromRelay::Fetched {
                        number,
                        files: fetch::read(directory.as_ref()),
                    })
                });
            }
            ToRelay::End => drop(self.directory.lock().as_mut().map(Directory::ends_in_order)),
            ToRelay::Spawn { process, spawn } => {
                drop(io_thread::spawn(Arc::clone(self).spawn(process, spawn)))
            }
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
                            (process.condition(look), process.tracing_remark());
                        self.report(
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
                        self.change(id, turn, async move { process.pause().await })
                    }
                    ProcessRequest::Resume { turn } => {
                        self.change(id, turn, async move { process.resume().await })
                    }
                }
            }
        }
    }

    fn change(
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
            relay.report(process, ProcessEvent::Paused { turn, errno });
        });
    }

    fn report(&self, process: u64, event: ProcessEvent) {
        self.trunk.control(FromRelay::Process { process, event });
    }

    /// Spawns a process, and reports its events to the origin until the process and all its
    /// descendants have exited.
    async fn spawn(self: Arc<Self>, id: u64, spawn: FarSpawn) {
        let name = spawn.name.clone();
        let spawned = match request(spawn) {
            Ok(request) => client::spawn_relayed(request, name.as_deref()).await,
            Err(error) => Err(error),
        };
        let Spawned {
            process,
            stdin,
            frames,
            console,
        } = match spawned {
            Ok(spawned) => spawned,
            Err(error) => {
                return self.trunk.control(FromRelay::Spawned {
                    process: id,
                    outcome: Err(failure(&error)),
                });
            }
        };
        self.processes.lock().insert(id, Arc::clone(&process));
        let (ended, ending) = watch::channel(false);
        let pipe = |pipe| PipeId { process: id, pipe };
        let input = self.trunk.fill(pipe(Pipe::Input), stdin);
        self.trunk.control(FromRelay::Spawned {
            process: id,
            outcome: Ok(process.pid),
        });
        let drain = |which, fd| self.trunk.drain(pipe(which), fd, ending.clone());
        let outputs = [
            frames.map(|fd| drain(Pipe::Frames, fd)),
            console.map(|fd| drain(Pipe::Console, fd)),
        ];
        let exit = match process.ended().await {
            Reason::Exited(status) => Exit::Status(status),
            Reason::Killed(signal) => Exit::Signal(signal),
            // The relay's keeper was lost, so the kernel has killed the process.
            _ => Exit::Signal(Signal::KILL.as_raw()),
        };
        if exit == Exit::Signal(Signal::KILL.as_raw()) && process.ran_out_of_memory() {
            self.trunk.control(FromRelay::OutOfMemory { process: id });
        }
        let failed = process
            .keeper_error()
            .map(|error| ProcessEvent::KeeperFailed(error.to_owned()));
        self.report(id, failed.unwrap_or(ProcessEvent::Exited(exit)));
        if let Some(report) = process.crash_report(&process.ended().await).await {
            self.trunk.control(FromRelay::Crashed {
                process: id,
                report,
            });
        }
        let leaked = process.gone().await;
        process
            .crashed_children()
            .into_iter()
            .for_each(|child| self.report(id, ProcessEvent::ChildCrashed(child)));
        self.processes.lock().remove(&id);
        // Tell the forwarding tasks to send the remaining output, which must precede the `Gone`
        // event. This send fails if those tasks have already finished.
        let _ = ended.send(true);
        for output in outputs.into_iter().flatten() {
            let _ = output.await; // A task that panicked has nothing more to send.
        }
        io_thread::abort(&input.abort_handle());
        self.report(id, ProcessEvent::Gone { leaked });
    }
}

fn request(spawn: FarSpawn) -> io::Result<SpawnRequest> {
    let FarSpawn {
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
    let stdin = if has_input { Stdin::Pipe } else { Stdin::Null };
    let output = if has_frames {
        Output::Separate
    } else {
        Output::Console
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

fn failure(error: &io::Error) -> FarSpawnFailure {
    match error.raw_os_error() {
        Some(errno) => FarSpawnFailure::Os(errno),
        None if error.kind() == io::ErrorKind::NotADirectory => {
            FarSpawnFailure::NotEntered(error.to_string())
        }
        None => FarSpawnFailure::Other(error.to_string()),
    }
}
