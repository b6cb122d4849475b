//! Boots a node: reads the boot specification, connects to the origin, and sends the first message
//! (`Hello`).

use std::ffi::OsString;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use peer_base::os::{self, processes};
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{
    self, CONDITION_POLL_INTERVAL, Deadline, MAX_MISSED_HEARTBEATS, debugged_node,
};
use peer_base::util::{name, setting};

use super::erlang_origin::ErlangOrigin;
use super::runtime::NodeRuntime;
use super::{descriptors, halt, input, tunnel};
use crate::protocol::link::blocking::{self, ControlReader, ControlWriter};
use crate::protocol::wire::frame::FrameStream;
use crate::protocol::wire::message::{self, BootSpec, ControlTransport, ToOrigin, ToPeer};
use crate::protocol::wire::{DEFAULT_FRAME_LIMIT, MAGIC, PROTOCOL_VERSION};

/// How long a node tries to connect to the origin's TCP port.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A node that has read its boot specification and set up its file descriptors, but has not yet
/// sent `Hello` to the origin.
pub struct PreparedNode {
    pub(super) spec: BootSpec,
    pub(super) args: Vec<OsString>,
    pub(super) incoming: ControlReader,
    /// The original standard output, if the control connection uses it for protocol frames.
    pub(super) frame_output: Option<OwnedFd>,
    pub(super) input: input::StdinFeeder,
    /// Set if the origin is an Erlang node.
    pub(super) erlang: Option<ErlangOrigin>,
}

/// Holds the prepared node if this process also runs its own main. The value is stored before main
/// runs, and `enter` takes it.
pub(super) static PREPARED_NODE: Mutex<Option<PreparedNode>> = Mutex::new(None);

/// Reads the boot specification, and sets up the file descriptors. `args` are the command-line
/// arguments that follow the argument that marks this process as a node.
///
/// This function runs before main, because main could otherwise print into the control connection.
/// If the process cannot become a node, this function prints the reason and exits.
pub(crate) fn prepare(args: Vec<OsString>) -> PreparedNode {
    boot_start_time();
    halt::detect_keeper();
    match try_prepare(args) {
        Ok(prepared) => {
            wait_for_debugger(prepared.name());
            prepared
        }
        Err(error) => fail(&error.to_string()),
    }
}

/// Waits for a debugger if this node's name contains the value of `PEER_DEBUG`. Runs before main,
/// so that the debugger can set breakpoints.
fn wait_for_debugger(name: &str) {
    if !debugged_node().is_some_and(|part| name.contains(part)) {
        return;
    }
    let debugger = os::allow_debugger();
    let pid = std::process::id();
    // Writing fails only if the console is closed, and then nobody would read the message.
    let _ = writeln!(
        io::stderr(),
        "[peer] waits for a debugger: {debugger} -p {pid}, then `continue`"
    );
    // There is no deadline, because a person attaches the debugger. If the origin exits, the keeper
    // (the helper process that supervises this node) ends this process.
    while !processes::is_debugged() {
        // Poll, because no event signals that a debugger has attached.
        std::thread::park_timeout(CONDITION_POLL_INTERVAL);
    }
}

/// Prints why this process cannot become a node, and exits.
pub(super) fn fail(why: &str) -> ! {
    // Writing fails only if the console is closed, and then nobody would read the message.
    let _ = writeln!(
        io::stderr(),
        "peer: this process was started as a node but cannot become one: {why}"
    );
    #[expect(
        clippy::disallowed_methods,
        reason = "the only purpose of this process is to be a node"
    )]
    std::process::exit(1)
}

fn try_prepare(args: Vec<OsString>) -> io::Result<PreparedNode> {
    descriptors::save_console()?;
    let mut incoming = ControlReader {
        fd: descriptors::dup_stdin()?,
        stream: FrameStream::frames(DEFAULT_FRAME_LIMIT),
    };
    let frame = incoming.read_frame().ok_or_else(|| {
        io::Error::other(
            "there is no boot specification on standard input (a node reads its settings \
            from there); start nodes with `peer::start`",
        )
    })?;
    let spec = match message::decode::<ToPeer<'_>>(&frame) {
        Ok((ToPeer::Boot(spec), _)) if spec.protocol == PROTOCOL_VERSION => spec,
        _ => {
            return Err(io::Error::other(
                "the boot specification is from another version of `peer`; rebuild the node and \
                 the process that starts it with the same version",
            ));
        }
    };
    log_boot_step(&spec, "read the boot specification");
    let frames = match spec.transport {
        ControlTransport::StandardIo => Some(descriptors::take_stdout()?),
        _ => None,
    };
    let input = match spec.terminal_pid {
        Some(pid) => {
            descriptors::share_terminal_stdin(pid)?;
            input::StdinFeeder::closed()
        }
        None if spec.has_input => input::StdinFeeder::open(descriptors::redirect_stdin_to_pipe()?),
        None => {
            descriptors::redirect_stdin_to_null()?;
            input::StdinFeeder::closed()
        }
    };
    incoming.stream.set_limit(spec.frame_limit as usize);
    Ok(PreparedNode {
        spec,
        args,
        incoming,
        frame_output: frames,
        input,
        erlang: None,
    })
}

impl PreparedNode {
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// Connects to the origin, and sends the `Hello` message. A control connection over standard
    /// I/O is already open.
    pub(super) fn connect(self) -> io::Result<(NodeRuntime, ControlReader)> {
        let Self {
            spec,
            args,
            mut incoming,
            frame_output: frames,
            input,
            erlang,
        } = self;
        let own_host = if spec.longnames {
            name::full_host_name()
        } else {
            name::short_host_name()
        };
        let host = spec.host.clone().unwrap_or_else(|| own_host.clone());
        let hello = ToOrigin::Hello {
            protocol: PROTOCOL_VERSION,
            token: spec.token,
            build: os::build_id(),
            os_pid: std::process::id(),
            host: &own_host,
            home: crate::api::mailbox::own_home_id(),
        };
        let hello = [MAGIC, &*message::to_frame(&hello)].concat();
        let out = match (&spec.transport, frames) {
            (ControlTransport::StandardIo, Some(frames)) => frames,
            (
                ControlTransport::Tcp {
                    addresses,
                    heartbeat,
                },
                _,
            ) => {
                let silence =
                    heartbeat.then(|| timeouts::heartbeat_interval() * MAX_MISSED_HEARTBEATS);
                let (read, write) = blocking::connect(
                    addresses,
                    Deadline::after(setting::extend_limit(CONNECT_TIMEOUT)),
                    silence,
                )
                .map_err(|error| {
                    io::Error::new(
                        error.kind(),
                        format!(
                            "cannot connect to the TCP port of the origin (the \
                            process that started this node): {error}"
                        ),
                    )
                })?;
                incoming = ControlReader {
                    fd: descriptors::dup_to_high_fd(read)?,
                    stream: FrameStream::frames(spec.frame_limit as usize),
                };
                log_boot_step(&spec, "connected");
                descriptors::dup_to_high_fd(write)?
            }
            (
                ControlTransport::Distribution {
                    origin,
                    cookie,
                    epmd_port,
                },
                _,
            ) => {
                let (read, write) = tunnel::connect(&spec.name, cookie, *epmd_port, origin)?;
                incoming.fd = read;
                write
            }
            (ControlTransport::StandardIo, None) => {
                return Err(io::Error::other("cannot redirect standard output"));
            }
        };
        let out = ControlWriter::new(out, halt::connection_lost);
        if let Some(erlang) = &erlang {
            erlang.join_cluster(halt::connection_lost)?;
            if matches!(spec.transport, ControlTransport::Tcp { .. }) {
                incoming.stream = erlang.new_frame_stream();
            }
            erlang.install_encoder(&out);
        } else {
            // Only a Rust origin gets the `Hello` message. An Erlang origin does not expect it.
            out.enqueue(|queue| queue.extend_from_slice(&hello));
            out.flush();
        }
        log_boot_step(&spec, "hello said");
        let name = format!("{}@{host}", spec.name);
        name::set_node_name(&name);
        let node = NodeRuntime {
            spec,
            name,
            args,
            out,
            input,
            started: OnceLock::new(),
            erlang,
        };
        Ok((node, incoming))
    }
}

fn boot_start_time() -> Instant {
    static BEGUN: OnceLock<Instant> = OnceLock::new();
    *BEGUN.get_or_init(Instant::now)
}

fn log_boot_step(spec: &BootSpec, step: &str) {
    if spec.debug {
        let ms = boot_start_time().elapsed().as_secs_f64() * 1e3;
        // Fails if the console is closed.
        let _ = writeln!(io::stderr(), "[peer] boot +{ms:.2}ms in the node: {step}");
    }
}
