//! Boots a node: reads the boot specification, connects to the origin, and sends the first message
//! (`Hello`).

use std::ffi::OsString;
use std::io::{self, Write};
use std::net::SocketAddr;
use std::sync::{LazyLock, OnceLock};
use std::time::{Duration, Instant};

use peer_base::os::byte_stream::ByteStream;
use peer_base::os::{self, node_streams, own_tree, processes};
use peer_base::text::own_name;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{
    self, CONDITION_POLL_INTERVAL, Deadline, MAX_MISSED_HEARTBEATS, debugged_node, set_clock_source,
};
use peer_base::util::{setting, shortage};

use super::erlang_origin::ErlangOrigin;
use super::runtime::NodeRuntime;
use super::{halt, input, tunnel};
use crate::protocol::link::blocking::{self, ConnectionEnds, ControlReader, ControlWriter};
use crate::protocol::wire::frame::FrameStream;
use crate::protocol::wire::message::{self, BootSpec, ControlTransport, ToOrigin, ToPeer};
use crate::protocol::wire::{DEFAULT_FRAME_LIMIT, MAGIC, PROTOCOL_VERSION};

/// How long a node tries to connect to the origin's TCP port.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// A node that has read its boot specification and set up its standard streams, but has not yet
/// sent `Hello` to the origin.
pub struct PreparedNode {
    pub(super) spec: BootSpec,
    pub(super) args: Vec<OsString>,
    pub(super) incoming: ControlReader,
    /// The original standard output, if the control connection uses it for protocol frames.
    pub(super) frame_output: Option<ByteStream>,
    pub(super) input: input::StdinFeeder,
    /// Set if the origin is an Erlang node.
    pub(super) erlang: Option<ErlangOrigin>,
}

/// Holds the prepared node if this process also runs its own main. The value is stored before main
/// runs, and `enter` takes it.
pub(super) static PREPARED_NODE: Mutex<Option<PreparedNode>> = Mutex::new(None);

/// The time from which the log of the boot steps counts.
static BOOT_START: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Reads the boot specification, and sets up the standard streams. `args` are the command-line
/// arguments that follow the argument that marks this process as a node.
///
/// This function runs before main, because main could otherwise print into the control connection.
/// If the process cannot become a node, this function prints the reason and exits.
pub(crate) fn prepare(args: Vec<OsString>) -> PreparedNode {
    LazyLock::force(&BOOT_START);
    set_clock_source(os::true_instant);
    own_tree::detect_supervisor();

    let prepared = try_prepare(args)
        .map_err(shortage::explain)
        .unwrap_or_else(|error| fail(&error.to_string()));
    wait_for_debugger(prepared.name());
    prepared
}

/// Waits for a debugger if this node's name contains the value of `PEER_DEBUG`. Runs before main,
/// so that the debugger can set breakpoints.
fn wait_for_debugger(name: &str) {
    let is_selected = debugged_node().is_some_and(|name_part| name.contains(name_part));
    if !is_selected {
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
pub(super) fn fail(reason: &str) -> ! {
    // Writing fails only if the console is closed, and then nobody would read the message.
    let _ = writeln!(
        io::stderr(),
        "peer: this process was started as a node but cannot become one: {reason}"
    );
    #[expect(
        clippy::disallowed_methods,
        reason = "the only purpose of this process is to be a node"
    )]
    std::process::exit(1)
}

/// Reads the boot specification from standard input. Moves the control connection to private
/// copies, so that the user's code can use the standard streams.
fn try_prepare(args: Vec<OsString>) -> io::Result<PreparedNode> {
    node_streams::save_console()?;

    let mut incoming = ControlReader {
        source: node_streams::copy_stdin()?,
        stream: FrameStream::frames(DEFAULT_FRAME_LIMIT),
    };
    let spec = read_boot_spec(&mut incoming)?;
    log_boot_step(&spec, "read the boot specification");

    let frame_output = match spec.transport {
        ControlTransport::StandardIo => Some(node_streams::take_stdout()?),
        ControlTransport::Tcp { .. } | ControlTransport::Distribution { .. } => None,
    };
    let input = replace_stdin(&spec)?;
    incoming.stream.set_limit(spec.frame_limit as usize);

    Ok(PreparedNode {
        spec,
        args,
        incoming,
        frame_output,
        input,
        erlang: None,
    })
}

fn read_boot_spec(incoming: &mut ControlReader) -> io::Result<BootSpec> {
    let Some(frame) = incoming.read_frame() else {
        return Err(io::Error::other(
            "there is no boot specification on standard input (a node reads its settings \
            from there); start nodes with `peer::start`, and let a wrapper command pass its \
            standard input on",
        ));
    };

    match message::decode::<ToPeer<'_>>(&frame) {
        Ok((ToPeer::Boot(spec), _)) if spec.protocol == PROTOCOL_VERSION => Ok(spec),
        _ => Err(io::Error::other(
            "the boot specification is from another version of `peer`; rebuild the node and the \
             process that starts it with the same version",
        )),
    }
}

/// Replaces the standard input that carried the boot specification with the one that the user's
/// code should read.
fn replace_stdin(spec: &BootSpec) -> io::Result<input::StdinFeeder> {
    // The node reads from the origin's terminal, from what the test sends, or from nothing.
    if let Some(pid) = spec.terminal_pid {
        node_streams::share_terminal_stdin(pid)?;
        Ok(input::StdinFeeder::closed())
    } else if spec.has_input {
        let write_end = node_streams::redirect_stdin_to_pipe()?;
        Ok(input::StdinFeeder::open(write_end))
    } else {
        node_streams::redirect_stdin_to_null()?;
        Ok(input::StdinFeeder::closed())
    }
}

impl PreparedNode {
    pub fn name(&self) -> &str {
        &self.spec.name
    }

    /// Connects to the origin, and sets the node name of this process. Sends `Hello` to a Rust
    /// origin. With an Erlang origin, a named node joins the cluster instead.
    pub(super) fn connect(mut self) -> io::Result<(NodeRuntime, ControlReader)> {
        let local_host = if self.spec.longnames {
            os::full_host_name()
        } else {
            os::short_host_name()
        };
        let hello = encode_hello(&self.spec, &local_host);

        let write_end = self.open_transport()?;
        let out = ControlWriter::new(write_end, halt::connection_lost);
        if let Some(erlang) = &self.erlang {
            erlang.join_cluster(halt::connection_lost)?;
            // For TCP, `open_transport` has made a new reader, which expects this crate's frames
            // instead of Erlang's terms.
            if matches!(self.spec.transport, ControlTransport::Tcp { .. }) {
                self.incoming.stream = erlang.new_frame_stream();
            }
            erlang.install_encoder(&out);
        } else {
            // Only a Rust origin gets the `Hello` message. An Erlang origin does not expect it.
            out.enqueue(|queue| queue.extend_from_slice(&hello));
            out.flush();
        }
        log_boot_step(&self.spec, "hello said");

        let host = self.spec.host.as_ref().unwrap_or(&local_host);
        let full_name = format!("{}@{host}", self.spec.name);
        own_name::set_node_name(&full_name);

        let node = NodeRuntime {
            spec: self.spec,
            name: full_name,
            args: self.args,
            out,
            input: self.input,
            started: OnceLock::new(),
            erlang: self.erlang,
        };
        Ok((node, self.incoming))
    }

    /// Opens the control connection, makes `self.incoming` read from it, and returns its write end.
    /// A control connection over standard I/O is already open.
    fn open_transport(&mut self) -> io::Result<ByteStream> {
        let frame_output = self.frame_output.take();
        let spec = &self.spec;

        match &spec.transport {
            ControlTransport::StandardIo => {
                frame_output.ok_or_else(|| io::Error::other("cannot redirect standard output"))
            }
            ControlTransport::Tcp {
                addresses,
                heartbeat,
            } => {
                // If the origin sends heartbeats, a long silence means that it is gone.
                let max_silence =
                    heartbeat.then(|| timeouts::heartbeat_interval() * MAX_MISSED_HEARTBEATS);
                let ends = connect_tcp(addresses, max_silence)?;
                self.incoming = ControlReader {
                    source: node_streams::private_copy(ends.read)?,
                    stream: FrameStream::frames(spec.frame_limit as usize),
                };
                log_boot_step(spec, "connected");
                node_streams::private_copy(ends.write)
            }
            ControlTransport::Distribution {
                origin,
                cookie,
                epmd_port,
            } => {
                let host = spec.host.as_deref().unwrap_or("localhost");
                let ends = tunnel::connect(&spec.name, host, cookie, *epmd_port, origin)?;
                self.incoming.source = ends.read;
                Ok(ends.write)
            }
        }
    }
}

/// Returns the first bytes that a node sends: the magic bytes and the `Hello` frame.
fn encode_hello(spec: &BootSpec, local_host: &str) -> Vec<u8> {
    let hello = message::to_frame(&ToOrigin::Hello {
        protocol: PROTOCOL_VERSION,
        token: spec.token,
        build: os::build_id(),
        os_pid: std::process::id(),
        host: local_host,
        home: crate::api::mailbox::own_home_id(),
    });
    [MAGIC, hello.as_slice()].concat()
}

fn connect_tcp(
    addresses: &[SocketAddr],
    max_silence: Option<Duration>,
) -> io::Result<ConnectionEnds> {
    let deadline = Deadline::after(setting::extend_limit(CONNECT_TIMEOUT));
    blocking::connect(addresses, deadline, max_silence).map_err(|error| {
        let error = shortage::explain(error);
        let text = format!(
            "cannot connect to the TCP port of the origin (the process that started this node): \
             {error}"
        );
        io::Error::new(error.kind(), text)
    })
}

/// Prints `step` and its time on the console, if the origin has asked for a log of the boot.
fn log_boot_step(spec: &BootSpec, step: &str) {
    if spec.debug {
        let ms = BOOT_START.elapsed().as_secs_f64() * 1e3;
        // Fails if the console is closed.
        let _ = writeln!(io::stderr(), "[peer] boot +{ms:.2}ms in the node: {step}");
    }
}
