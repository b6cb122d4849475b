//! Runs this process as the peer of an Erlang origin, which started it with OTP's `peer:start_link`
//! or `?CT_PEER`.
//!
//! The process receives the command line arguments of `erl`. The control connection uses OTP's
//! protocol, and console output is sent to the origin as print requests.

use std::ffi::{OsString, c_int, c_void};
use std::io;
use std::sync::Arc;

use peer_base::os::processes;
use peer_base::os::{self, BeforeMain};
use peer_base::util::io_thread;
use peer_base::util::setting;
use peer_base::util::timeouts::{Deadline, HALT_FLUSH_TIMEOUT};

use super::boot::{self, PreparedNode};
use super::erlang_origin::settings::ErlSettings;
use super::erlang_origin::{ErlangOrigin, PendingJoin, console};
use super::runtime::{self, NodeRuntime};
use super::{descriptors, halt, input, tunnel};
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

use arguments::OtpCommandLine;
pub(super) use call::run;
pub use exception::raise;

/// The environment variable that declares that an Erlang node started this process. It is needed if
/// the Erlang node is not an ancestor of this process, for example when the process is started
/// through `ssh` or `docker`.
const OTP_PARENT_VARIABLE: &str = "PEER_OTP";
/// The helper program through which an Erlang node starts operating system processes.
const ERL_SPAWN_HELPER: &str = "erl_child_setup";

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
    tunnel::node().or_else(|| runtime::get()?.erlang.as_ref()?.cluster.get().cloned())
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
    match (message, &node.erlang) {
        (
            ToPeer::Message {
                to: MessageTarget::Term(Term::Pid(to)),
                ..
            },
            _,
        ) => forward(to, payload),
        (ToPeer::IoReply, Some(erlang)) => {
            erlang.console.handle_io_reply(payload);
            true
        }
        _ => false,
    }
}

/// Forwards a message from the origin to the Erlang process `to`. Returns false if this node is in
/// no cluster.
fn forward(to: &Pid, message: &[u8]) -> bool {
    let Some(node) = own_node() else { return false };
    let (to, message) = (to.clone(), message.to_vec());
    io_thread::spawn(async move { node.member().send(&to, message).await });
    true
}

/// An exit handler. If the process exits before main has called `enter`, this handler copies the
/// output that the process has printed so far to the original standard error.
extern "C" fn show_output_if_not_entered() {
    if let Some(erlang) = boot::PREPARED_NODE
        .lock()
        .take()
        .and_then(|prepared| prepared.erlang)
    {
        erlang.show_output();
    }
}

/// An exit handler that prints the remaining output, and writes a crash dump if the process has
/// panicked.
extern "C" fn flush_and_dump_at_exit(status: c_int, _: *mut c_void) {
    if status == halt::PANIC_EXIT_STATUS
        && let Some(file) = std::env::var_os(console::CRASH_DUMP_VARIABLE)
    {
        let why = panic::describe_last().unwrap_or_default();
        // A failed write is ignored, because the console still shows the panic.
        let _ = std::fs::write(file, format!("=erl_crash_dump:0.5\nSlogan: {why}\n"));
    }
    if let Some(node) = runtime::get()
        && let Some(erlang) = &node.erlang
    {
        erlang.console.queue_output(&node.out);
        node.out.finish(&[], Deadline::after(HALT_FLUSH_TIMEOUT));
    }
}

/// Prepares a node if an Erlang node has started this process as its peer. Runs before main.
pub fn prepare(args: &[OsString], start: &BeforeMain) -> Option<PreparedNode> {
    let found = OtpCommandLine::parse(args)?;
    if !is_child_of_erlang() {
        return None;
    }
    halt::detect_keeper();
    os::at_exit(show_output_if_not_entered);
    // Hide the `erl` flags, so that main sees only the program's own arguments.
    for at in found.erl_arg_positions.iter().rev() {
        start.hide_argument(*at);
    }
    let settings = ErlSettings::read(found.flags.clone())
        .unwrap_or_else(|problem| boot::fail(&problem.to_string()));
    for values in settings.occurrences("-env") {
        if let [name, value, ..] = values {
            os::set_variable(start, name.as_ref(), value.as_ref());
        }
    }
    Some(try_prepare(found, settings).unwrap_or_else(|error| boot::fail(&error.to_string())))
}

/// Whether an Erlang node started this process, directly or through a shell. The arguments alone do
/// not prove this, because other programs may have similar arguments.
fn is_child_of_erlang() -> bool {
    let mut parent = Some(std::os::unix::process::parent_id());
    while let Some(pid) = parent.filter(|pid| *pid > 1) {
        if processes::name(pid) == ERL_SPAWN_HELPER {
            return true;
        }
        parent = processes::ProcessTableEntry::read(pid).map(|seen| seen.parent);
    }
    setting::parse_variable(OTP_PARENT_VARIABLE, setting::parse_switch)
        .unwrap_or_else(|problem| boot::fail(&problem.to_string()))
        == Some(true)
}

fn try_prepare(arguments: OtpCommandLine, settings: ErlSettings) -> io::Result<PreparedNode> {
    let OtpCommandLine {
        connect,
        args,
        control_pid: control,
        ..
    } = arguments;
    let full_name = settings
        .node_name(control.as_ref().map(|origin| origin.node.as_str()))
        .map_err(io::Error::other)?;
    let mut stdin = descriptors::dup_stdin()?;
    descriptors::redirect_stdin_to_null()?;
    let errors = descriptors::dup_stderr()?;
    let is_standard_io = connect == ControlTransport::StandardIo && control.is_none();
    let (mut frames, console) = descriptors::redirect_output_to_pipe(is_standard_io)?;
    let framing = if is_standard_io {
        OtpFraming::Characters
    } else {
        OtpFraming::LengthPrefixed
    };
    if settings.has_flag("-init_debug") {
        // Print the same first line as `erl -init_debug`. The write fails only if the console is
        // closed.
        let _ = io::Write::write_all(&mut io::stdout(), b"{progress,preloaded}\n");
    }
    let control = match control {
        Some(origin) => {
            let (node, other) = TermSocket::pair()?;
            stdin = node.try_clone()?;
            frames = Some(node);
            Some((origin, other))
        }
        None => None,
    };
    let (name, host) = full_name
        .as_deref()
        .and_then(|name| name.split_once('@'))
        .unwrap_or(("nonode", "nohost"));
    let (name, host) = (name.to_owned(), Some(host.to_owned()));
    let erlang = ErlangOrigin::new(
        framing,
        console,
        settings,
        full_name.map(|name| PendingJoin { name, control }),
        errors,
    )?;
    let incoming = ControlReader {
        fd: stdin,
        stream: erlang.new_frame_stream(),
    };
    let spec = BootSpec {
        protocol: PROTOCOL_VERSION,
        longnames: false,
        name,
        host,
        origin: String::new(),
        token: [0; 32],
        transport: connect,
        build: 0,
        frame_limit: u32::try_from(DEFAULT_FRAME_LIMIT).unwrap_or(u32::MAX),
        terminal_pid: None,
        has_input: false,
        announces_crashes: false,
        debug: false,
        directory: None,
    };
    Ok(PreparedNode {
        spec,
        args,
        incoming,
        frame_output: frames,
        input: input::StdinFeeder::closed(),
        erlang: Some(erlang),
    })
}
