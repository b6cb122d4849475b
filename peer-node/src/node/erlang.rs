//! Runs this process as the peer of an Erlang origin, which started it with OTP's `peer:start_link`
//! or `?CT_PEER`.
//!
//! The process receives the command line arguments of `erl`. The control connection uses OTP's
//! protocol, and console output is sent to the origin as print requests.

use std::ffi::{OsString, c_int, c_void};
use std::io;
use std::sync::Arc;

use peer_base::os::processes;
use peer_base::os::{self, Start};
use peer_base::util::io_thread;
use peer_base::util::setting;
use peer_base::util::timeouts::{Deadline, LAST_WORDS};

use super::boot::{self, Prepared};
use super::erlang_origin::settings::Settings;
use super::erlang_origin::{ErlangOrigin, Joins, console};
use super::runtime::{self, NodeRuntime};
use super::{descriptors, halt, input, tunnel};
use crate::api::mailbox::Target;
use crate::diag::panic;
use crate::distribution;
use crate::protocol::erlang::packets::Packets;
use crate::protocol::erlang::wire::Framing;
use crate::protocol::link::blocking::Incoming;
use crate::protocol::wire::message::{BootSpec, Connect, ToPeer};
use crate::protocol::wire::{FRAME_LIMIT, PROTOCOL};
use crate::term::{Pid, Term};

mod arguments;
mod built_in;
mod call;
mod exception;

use arguments::CommandLine;
pub(super) use call::run;
pub use exception::raise;

/// The environment variable that declares that an Erlang node started this process. It is needed if
/// the Erlang node is not an ancestor of this process, for example when the process is started
/// through `ssh` or `docker`.
const PARENT: &str = "PEER_OTP";
/// The helper program through which an Erlang node starts operating system processes.
const STARTER: &str = "erl_child_setup";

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
    distribution::serve(call::Served);
}

/// Relays the console to an Erlang origin, until the process ends.
pub(super) fn relay_console(node: &'static NodeRuntime) {
    if let Some(erlang) = &node.erlang {
        erlang.console.relay(&node.out);
        os::at_exit_with(finish);
    }
}

/// Handles `message` if it is addressed to an Erlang pid, or if it is the reply to an I/O request.
/// Returns false for all other messages.
pub(super) fn intercept(node: &NodeRuntime, message: &ToPeer<'_>, payload: &[u8]) -> bool {
    match (message, &node.erlang) {
        (
            ToPeer::Message {
                to: Target::Term(Term::Pid(to)),
                ..
            },
            _,
        ) => forward(to, payload),
        (ToPeer::IoReply, Some(erlang)) => {
            erlang.console.answered(payload);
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
extern "C" fn show_unentered() {
    if let Some(erlang) = boot::PREPARED
        .lock()
        .take()
        .and_then(|prepared| prepared.erlang)
    {
        erlang.show_output();
    }
}

/// An exit handler that prints the remaining output, and writes a crash dump if the process has
/// panicked.
extern "C" fn finish(status: c_int, _: *mut c_void) {
    if status == halt::PANICKED
        && let Some(file) = std::env::var_os(console::DUMP)
    {
        let why = panic::last().unwrap_or_default();
        // A failed write is ignored, because the console still shows the panic.
        let _ = std::fs::write(file, format!("=erl_crash_dump:0.5\nSlogan: {why}\n"));
    }
    if let Some(node) = runtime::get()
        && let Some(erlang) = &node.erlang
    {
        erlang.console.print(&node.out);
        node.out.finish(&[], Deadline::after(LAST_WORDS));
    }
}

/// Prepares a node if an Erlang node has started this process as its peer. Runs before main.
pub fn prepare(args: &[OsString], start: &Start) -> Option<Prepared> {
    let found = CommandLine::find(args)?;
    if !is_child_of_erlang() {
        return None;
    }
    halt::find_keeper();
    os::at_exit(show_unentered);
    // Hide the `erl` flags, so that main sees only the program's own arguments.
    for at in found.consumed.iter().rev() {
        start.hide(*at);
    }
    let settings = Settings::read(found.flags.clone())
        .unwrap_or_else(|problem| boot::fail(&problem.to_string()));
    for values in settings.all("-env") {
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
        if processes::name(pid) == STARTER {
            return true;
        }
        parent = processes::Seen::read(pid).map(|seen| seen.parent);
    }
    setting::variable(PARENT, setting::switch)
        .unwrap_or_else(|problem| boot::fail(&problem.to_string()))
        == Some(true)
}

fn try_prepare(arguments: CommandLine, settings: Settings) -> io::Result<Prepared> {
    let CommandLine {
        connect,
        args,
        control,
        ..
    } = arguments;
    let full_name = settings
        .name(control.as_ref().map(|origin| origin.node.as_str()))
        .map_err(io::Error::other)?;
    let mut stdin = descriptors::take_input()?;
    descriptors::empty_input()?;
    let errors = descriptors::copy_errors()?;
    let is_standard_io = connect == Connect::StandardIo && control.is_none();
    let (mut frames, console) = descriptors::own_console(is_standard_io)?;
    let framing = if is_standard_io {
        Framing::Characters
    } else {
        Framing::Length
    };
    if settings.has("-init_debug") {
        // Print the same first line as `erl -init_debug`. The write fails only if the console is
        // closed.
        let _ = io::Write::write_all(&mut io::stdout(), b"{progress,preloaded}\n");
    }
    let control = match control {
        Some(origin) => {
            let (node, other) = Packets::pair()?;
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
        full_name.map(|name| Joins { name, control }),
        errors,
    )?;
    let incoming = Incoming {
        fd: stdin,
        stream: erlang.stream(),
    };
    let spec = BootSpec {
        protocol: PROTOCOL,
        longnames: false,
        name,
        host,
        origin: String::new(),
        token: [0; 32],
        connect,
        build: 0,
        frame_limit: u32::try_from(FRAME_LIMIT).unwrap_or(u32::MAX),
        terminal: None,
        input: false,
        is_watched: false,
        debug: false,
        directory: None,
    };
    Ok(Prepared {
        spec,
        args,
        incoming,
        frames,
        input: input::Feeder::closed(),
        erlang: Some(erlang),
    })
}
