//! The origin's state for an Erlang node, or for a Rust node whose control connection is Erlang
//! distribution.
//!
//! The shared structs store this state, and the logic in `erlang` uses those structs. One module
//! for both would form an import cycle.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use peer_base::text::utf8;
use peer_base::util::mutex::Mutex;
use peer_node::api::codec::{CodecError, Encoding};
use peer_node::api::mailbox::{MailboxMessage, MessageTarget};
use peer_node::distribution::{LocalNodeHandle, Process, encoded};
use peer_node::protocol::wire::message::{BootSpec, ControlTransport};
use peer_node::term::{self, Atom, NoneAsNil, Term};
use serde::Serialize;
use tokio::sync::Notify;

/// How many lines at the beginning of a crash dump are searched for its slogan.
const DUMP_HEADER_LINES: usize = 10;

/// The Erlang process in the origin that controls a node through Erlang distribution.
#[derive(Debug)]
pub(crate) struct DistControlEnd {
    /// The origin's Erlang node, to which the process belongs.
    pub(crate) local_node: LocalNodeHandle,
    /// The process to which the controlled node sends its messages.
    pub(crate) process: Process,
}

/// The origin's Erlang-specific state for one peer.
#[derive(Debug, Default)]
pub(crate) struct ErlangPeer {
    pub(crate) io: IoServer,
    /// The name that the node reports for itself. It is `nonode@nohost` if the node is not
    /// distributed.
    pub(crate) node: OnceLock<String>,
    /// The applications that the node's release starts during boot.
    pub(crate) boot_applications: Vec<Atom>,
    /// Whether Rust's `None` is encoded as the atom `nil`.
    pub(crate) is_none_nil: bool,
    /// Why the node could not start.
    pub(crate) problem: OnceLock<String>,
    /// The Erlang process in the origin that controls the node through Erlang distribution. It is
    /// stored here until the connection is attached.
    pub(crate) control: Mutex<Option<DistControlEnd>>,
    /// The path to which the node writes its crash dump.
    pub(crate) crash_dump_path: Option<PathBuf>,
}

impl ErlangPeer {
    pub(crate) fn take_control(&self) -> Option<DistControlEnd> {
        self.control.lock().take()
    }

    /// If a Rust node's control connection is Erlang distribution, adds the connection details to
    /// its boot specification.
    pub(crate) fn complete_boot_spec(&self, spec: BootSpec) -> BootSpec {
        let Some(DistControlEnd {
            local_node,
            process,
        }) = &*self.control.lock()
        else {
            return spec;
        };

        let origin = encoded::term(&Term::Pid(process.pid().clone()));
        let transport = ControlTransport::Distribution {
            origin,
            cookie: local_node.cookie().to_owned(),
            epmd_port: local_node.epmd_port(),
        };
        // Without the option `host`, the node has the host of its cluster.
        let host = spec.host.as_deref().unwrap_or(local_node.host());
        BootSpec {
            transport,
            host: Some(host.to_owned()),
            ..spec
        }
    }

    /// Whether the Erlang VM has reported the end of its boot. Its applications start after that.
    pub(crate) fn has_booted(&self) -> bool {
        self.node.get().is_some()
    }

    pub(crate) fn boot_problem(&self) -> Option<String> {
        self.problem.get().cloned()
    }

    /// Returns why Erlang would reject the name of `module` or `function`, or `None` if both are
    /// valid.
    pub(crate) fn name_problem(module: &str, function: &str) -> Option<String> {
        term::atom_length_error(&term::module_atom_name(module))
            .or_else(|| term::atom_length_error(function))
    }

    pub(crate) fn append_arguments(
        &self,
        args: &impl Serialize,
        out: &mut Vec<u8>,
    ) -> Result<(), CodecError> {
        let appended = if self.is_none_nil {
            term::append_arguments(&NoneAsNil(args), out)
        } else {
            term::append_arguments(args, out)
        };
        Ok(appended?)
    }

    /// Encodes a message as a term.
    pub(crate) fn encode_message(
        &self,
        to: MessageTarget,
        content: &impl Serialize,
    ) -> Result<MailboxMessage, CodecError> {
        let to = match to {
            MessageTarget::Name(name) => self.registered_target(&name),
            to => to,
        };
        if self.is_none_nil {
            MailboxMessage::new(to, Encoding::Term, &NoneAsNil(content))
        } else {
            MailboxMessage::new(to, Encoding::Term, content)
        }
    }

    /// Returns the target `{Name, Node}` for a registered process in the node. Erlang raises an
    /// error when sending to a bare name that is not registered, but never when sending to this
    /// tuple.
    fn registered_target(&self, name: &str) -> MessageTarget {
        let node = self.node.get().map_or("nonode@nohost", String::as_str);
        let atoms = [name, node].map(|text| Term::Atom(Atom::new(text.to_owned())));
        MessageTarget::Term(Term::Tuple(atoms.into()))
    }

    pub(crate) fn write_input(&self, bytes: &[u8]) {
        self.io.write_input(bytes);
    }

    pub(crate) fn end_input(&self) {
        self.io.end_input();
    }

    /// Returns the path of the node's crash dump, if that file exists.
    pub(crate) fn existing_crash_dump(&self) -> Option<&Path> {
        self.crash_dump_path.as_deref().filter(|dump| dump.exists())
    }

    /// Returns the `Slogan` line of the node's crash dump, which says why the node crashed,
    /// together with the path of the dump.
    pub(super) fn crash_dump_slogan(&self) -> Option<String> {
        let path = self.crash_dump_path.as_ref()?;
        let dump = BufReader::new(File::open(path).ok()?);

        let slogan = dump
            .lines()
            .map_while(Result::ok)
            .take(DUMP_HEADER_LINES)
            .find_map(|line| line.strip_prefix("Slogan: ").map(str::to_owned))
            .unwrap_or_default();
        Some(format!("{slogan} (crash dump: {})", path.display()))
    }
}

/// The state of a node's console.
#[derive(Debug, Default)]
pub(crate) struct IoServer {
    /// Held while a request prints, so that all output stays in order.
    pub(crate) print_lock: tokio::sync::Mutex<()>,
    pub(crate) input: Mutex<FedInput>,
    input_changed: Notify,
    /// Whether input is returned as binaries instead of character lists. Elixir asks for binaries.
    pub(crate) binary: AtomicBool,
}

#[derive(Debug, Default)]
pub(crate) struct FedInput {
    /// The input characters that no request has read yet.
    pub(crate) text: VecDeque<char>,
    /// The first bytes of a UTF-8 character that is still incomplete.
    partial: Vec<u8>,
    has_ended: bool,
}

impl IoServer {
    fn write_input(&self, bytes: &[u8]) {
        let mut input = self.input.lock();
        let undecoded = [&input.partial[..], bytes].concat();
        let text_length = utf8::complete_length(&undecoded);

        let (text, partial) = undecoded.split_at(text_length);
        input.text.extend(String::from_utf8_lossy(text).chars());
        input.partial = partial.to_vec();
        self.input_changed.notify_waiters();
    }

    fn end_input(&self) {
        self.input.lock().has_ended = true;
        self.input_changed.notify_waiters();
    }

    /// Waits until `take` extracts some text from the input. At the end of the input, returns the
    /// remaining text, or `None` if there is none.
    pub(crate) async fn read(
        &self,
        mut take: impl FnMut(&mut VecDeque<char>) -> Option<String>,
    ) -> Option<String> {
        loop {
            // Register for the notification before reading, so that no input is missed.
            let input_changed = self.input_changed.notified();
            {
                let mut input = self.input.lock();
                if let Some(text) = take(&mut input.text) {
                    return Some(text);
                }
                if input.has_ended {
                    let rest: String = input.text.drain(..).collect();
                    return (!rest.is_empty()).then_some(rest);
                }
            }
            input_changed.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_character_survives_an_earlier_invalid_byte() {
        let server = IoServer::default();
        server.write_input(b"\xff\xc3");
        server.write_input(b"\xa9");
        assert_eq!(server.input.lock().text, [char::REPLACEMENT_CHARACTER, 'é']);
    }

    #[test]
    fn the_elixir_prefix_counts_towards_the_length_of_a_module() {
        let name = "A".repeat(250);
        assert!(ErlangPeer::name_problem(&name, "run").is_some());
        assert!(ErlangPeer::name_problem("lists", &name).is_none());
    }
}
