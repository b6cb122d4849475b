//! Runs this process as the peer of an Erlang origin, which started it with OTP's `peer:start_link`
//! or `?CT_PEER`.
//!
//! The process receives the command line arguments of `erl`. The control connection uses OTP's
//! protocol, and console output is sent to the origin as print requests.

use std::ffi::{OsString, c_int, c_void};
use std::io::{self, Write};
use std::sync::Arc;

use peer_base::os::{self, BeforeMain, node_streams, own_tree, processes};
use peer_base::util::setting;
use peer_base::util::timeouts::{Deadline, HALT_FLUSH_TIMEOUT};

use super::boot::{self, PreparedNode};
use super::erlang_origin::cluster::ControlRelay;
use super::erlang_origin::settings::ErlSettings;
use super::erlang_origin::{ErlangOrigin, PendingJoin, console};
use super::runtime::{self, NodeRuntime};
use super::{halt, input, tunnel};
use crate::api::mailbox::MessageTarget;
use crate::diag::panic;
use crate::distribution;
use crate::protocol::erlang::term_socket::TermSocket;
use crate::protocol::erlang::wire::OtpFraming;
use crate::protocol::link::blocking::ControlReader;
use crate::protocol::wire::message::{BootSpec, ControlTransport, ToPeer};
use crate::protocol::wire::{DEFAULT_FRAME_LIMIT, PROTOCOL_VERSION};
use crate::term::{Pid, Term};

mod arguments;
mod built_in;
mod call;
mod exception;
mod terms;

use arguments::OtpCommandLine;
pub(super) use call::run;
pub use exception::raise;

/// The environment variable that declares that an Erlang node started this process. It is needed if
/// the Erlang node is not an ancestor of this process, for example when the process is started
/// through `ssh` or `docker`.
const OTP_PARENT_VARIABLE: &str = "PEER_OTP";
/// The helper program through which an Erlang node starts operating system processes.
const ERL_SPAWN_HELPER: &str = "erl_child_setup";
/// The pid of `init`, at which the chain of parent processes ends.
const INIT_PID: u32 = 1;

/// Returns the node that represents this process in its origin's cluster, or `None` if the process
/// is in no cluster. A process is in a cluster if it is a named peer of an Erlang origin, or if it
/// uses `peer::Connection::Distribution`.
///
/// Needs the feature `erlang`.
///
/// Use it in a `#[remote]` function to reach the other nodes of the cluster, for example with
/// [`Node::call`](crate::erlang::Node::call).
///
/// ```
/// assert!(peer::erlang::own_node().is_none());
/// ```
pub fn own_node() -> Option<Arc<distribution::Node>> {
    // A tunnel exists only with `Connection::Distribution` to a Rust origin.
    if let Some(node) = tunnel::node() {
        return Some(node);
    }
    let erlang = runtime::get()?.erlang.as_ref()?;
    erlang.cluster.get().cloned()
}

/// Lets the other nodes of any cluster that this process joins call its remote functions.
pub(crate) fn offer_functions() {
    distribution::set_rpc_handler(call::ServedFunctions);
}

/// Relays the console to an Erlang origin, until the process ends.
pub(super) fn relay_console(node: &'static NodeRuntime) {
    if let Some(erlang) = &node.erlang {
        erlang.console.spawn_relay(&node.out);
        os::at_exit_with_status(flush_and_dump_at_exit);
    }
}

/// Handles `message` if it is addressed to an Erlang pid, or if it is the reply to an I/O request.
/// Returns false for all other messages.
pub(super) fn intercept(node: &NodeRuntime, message: &ToPeer<'_>, payload: &[u8]) -> bool {
    match message {
        ToPeer::Message {
            to: MessageTarget::Term(Term::Pid(to)),
            ..
        } => forward_to_process(to, payload),
        ToPeer::IoReply => {
            let Some(erlang) = &node.erlang else {
                return false;
            };
            erlang.console.handle_io_reply(payload);
            true
        }
        _ => false,
    }
}

/// Forwards a message from the origin to the Erlang process `to`. Returns false if this node is in
/// no cluster.
fn forward_to_process(to: &Pid, message: &[u8]) -> bool {
    let Some(node) = own_node() else { return false };

    node.handle()
        .send_in_background(to.clone(), message.to_vec());
    true
}

/// An exit handler. If the process exits before main has called `enter`, this handler copies the
/// output that the process has printed so far to the original standard error.
///
/// That output would otherwise be lost, because nothing reads the output pipe before `enter`.
extern "C" fn show_output_if_not_entered() {
    let mut prepared = boot::PREPARED_NODE.lock();
    let erlang = prepared.take().and_then(|node| node.erlang);
    if let Some(erlang) = erlang {
        erlang.copy_output_to_stderr();
    }
}

/// An exit handler that prints the remaining output, and writes a crash dump if the process has
/// panicked.
extern "C" fn flush_and_dump_at_exit(status: c_int, _: *mut c_void) {
    if status == halt::PANIC_EXIT_STATUS
        && let Some(file) = std::env::var_os(console::CRASH_DUMP_VARIABLE)
    {
        // "Slogan" is Erlang's word for the reason of a crash.
        let slogan = panic::describe_last().unwrap_or_default();
        // A failed write is ignored, because the console still shows the panic.
        let _ = std::fs::write(file, format!("=erl_crash_dump:0.5\nSlogan: {slogan}\n"));
    }

    if let Some(node) = runtime::get()
        && let Some(erlang) = &node.erlang
    {
        erlang.console.queue_output(&node.out);
        node.out
            .send_queue_and_finish(Deadline::after(HALT_FLUSH_TIMEOUT));
    }
}

/// Prepares a node if an Erlang node has started this process as its peer. Runs before main.
pub fn prepare(args: &[OsString], before_main: &BeforeMain) -> Option<PreparedNode> {
    let command_line = OtpCommandLine::parse(args)?;
    if !is_child_of_erlang() {
        return None;
    }

    own_tree::detect_supervisor();
    os::at_exit(show_output_if_not_entered);

    // Hide the `erl` flags, so that main sees only the program's own arguments. Begin with the last
    // one, because each removal shifts the later positions.
    for &position in command_line.erl_arg_positions.iter().rev() {
        before_main.hide_argument(position);
    }

    let settings = ErlSettings::read(command_line.flags.clone())
        .unwrap_or_else(|problem| boot::fail(&problem.to_string()));
    // As for `erl`, `-env Name Value` sets an environment variable.
    for values in settings.occurrences("-env") {
        if let [name, value, ..] = values {
            os::set_variable(before_main, name.as_ref(), value.as_ref());
        }
    }

    match try_prepare(command_line, settings) {
        Ok(prepared) => Some(prepared),
        Err(error) => boot::fail(&error.to_string()),
    }
}

/// Whether an Erlang node started this process, directly or through a shell. The arguments alone do
/// not prove this, because other programs may have similar arguments.
///
/// If no ancestor is Erlang's, [`OTP_PARENT_VARIABLE`] decides. An invalid value of that variable
/// ends the process.
fn is_child_of_erlang() -> bool {
    let mut ancestor = processes::parent_pid();
    while ancestor > INIT_PID {
        if processes::name(ancestor) == ERL_SPAWN_HELPER {
            return true;
        }
        let Some(entry) = processes::ProcessTableEntry::read(ancestor) else {
            break;
        };
        ancestor = entry.parent;
    }

    match setting::parse_variable(OTP_PARENT_VARIABLE, setting::parse_switch) {
        Ok(switch) => switch == Some(true),
        Err(problem) => boot::fail(&problem.to_string()),
    }
}

/// Sets up the descriptors and the state of the node. It connects only when main calls `enter`.
fn try_prepare(command_line: OtpCommandLine, settings: ErlSettings) -> io::Result<PreparedNode> {
    let OtpCommandLine {
        transport,
        args,
        control_pid,
        ..
    } = command_line;
    let origin_name = control_pid.as_ref().map(|pid| pid.node.as_str());
    let full_name = settings.node_name(origin_name).map_err(io::Error::other)?;

    // Take the standard descriptors away from the user's code.
    let mut frame_input = node_streams::copy_stdin()?;
    node_streams::redirect_stdin_to_null()?;
    let original_stderr = node_streams::copy_stderr()?;
    // `transport` is also `StandardIo` if the origin controls this node through distribution.
    let uses_distribution = control_pid.is_some();
    let is_standard_io = transport == ControlTransport::StandardIo && !uses_distribution;
    let mut frame_output = if is_standard_io {
        Some(node_streams::copy_stdout()?)
    } else {
        None
    };
    let output_pipe = node_streams::redirect_output_to_pipe()?;

    if settings.has_flag("-init_debug") {
        // Print the same first line as `erl -init_debug`. The write fails only if the console is
        // closed.
        let _ = io::stdout().write_all(b"{progress,preloaded}\n");
    }

    // If the origin controls this node through distribution, a local socket takes the place of
    // standard I/O. A `ControlRelay` exchanges that socket's terms with the origin.
    let mut control = None;
    if let Some(origin) = control_pid {
        let (node_socket, relay_socket) = TermSocket::pair()?;
        frame_input = node_socket.try_clone()?;
        frame_output = Some(node_socket);
        control = Some(ControlRelay {
            origin,
            socket: relay_socket,
        });
    }

    let spec = boot_spec(full_name.as_deref(), transport);
    let framing = if is_standard_io {
        OtpFraming::Characters
    } else {
        OtpFraming::LengthPrefixed
    };
    // Only a node with a name joins a cluster.
    let pending_join = full_name.map(|name| PendingJoin { name, control });
    let erlang = ErlangOrigin::new(
        framing,
        output_pipe.into(),
        settings,
        pending_join,
        original_stderr.into(),
    )?;

    Ok(PreparedNode {
        spec,
        args,
        incoming: ControlReader {
            source: frame_input,
            stream: erlang.new_frame_stream(),
        },
        frame_output,
        input: input::StdinFeeder::closed(),
        erlang: Some(erlang),
    })
}

/// Makes up the boot specification, which an Erlang origin does not send.
///
/// Such an origin has no token and no build id, so those are zero. A node without a name is
/// `nonode@nohost`, as in Erlang.
fn boot_spec(full_name: Option<&str>, transport: ControlTransport) -> BootSpec {
    let (name, host) = full_name
        .and_then(|name| name.split_once('@'))
        .unwrap_or(("nonode", "nohost"));

    BootSpec {
        protocol: PROTOCOL_VERSION,
        longnames: false,
        name: name.to_owned(),
        host: Some(host.to_owned()),
        origin: String::new(),
        token: [0; 32],
        transport,
        build: 0,
        frame_limit: u32::try_from(DEFAULT_FRAME_LIMIT).unwrap_or(u32::MAX),
        terminal_pid: None,
        has_input: false,
        announces_crashes: false,
        debug: false,
        directory: None,
    }
}
