//! What the origin keeps for a node of Erlang, and for a Rust node that distribution controls.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use serde::Serialize;
use tokio::sync::Notify;

use crate::api::codec::Encoding;
use crate::api::mailbox::{Message, Target};
use crate::distribution::{Member, Process, encoded};
use crate::protocol::wire::message::{BootSpec, Connect};
use crate::term::{self, Atom, NoneAsNil, Term};
use crate::util::mutex::Mutex;

/// What the origin keeps for such a node.
#[derive(Debug, Default)]
pub(super) struct ErlangPeer {
    pub(super) io: IoServer,
    /// Its name for itself: `nonode@nohost` if it is not distributed.
    pub(super) node: OnceLock<String>,
    /// The applications that the boot of its release starts.
    pub(super) booted: Vec<Atom>,
    /// Whether `None` is sent as `nil`.
    pub(super) is_none_nil: bool,
    /// Why the node could not start.
    pub(super) problem: OnceLock<String>,
    /// The process of this one that controls it over distribution, until it is attached.
    pub(super) control: Mutex<Option<(Member, Process)>>,
    /// Where it writes its crash dump.
    pub(super) dump: Option<PathBuf>,
}

impl ErlangPeer {
    pub(super) fn take_control(&self) -> Option<(Member, Process)> {
        self.control.lock().take()
    }

    /// Makes a Rust node connect by distribution, if that is its control connection.
    pub(super) fn complete(&self, spec: BootSpec) -> BootSpec {
        let Some((member, process)) = &*self.control.lock() else { return spec };
        let origin = encoded::term(&Term::Pid(process.pid().clone()));
        let connect =
            Connect::Distribution { origin, cookie: member.cookie().to_owned(), epmd_port: member.epmd_port() };
        // So `Peer::node` is its name in the cluster.
        BootSpec { connect, host: Some("localhost".to_owned()), ..spec }
    }

    pub(super) fn boot_problem(&self) -> Option<String> {
        self.problem.get().cloned()
    }

    /// Why Erlang cannot take this name of a module or a function.
    pub(super) fn name_problem(name: &str) -> Option<String> {
        term::too_long(name)
    }

    pub(super) fn append_arguments(&self, args: &impl Serialize, out: &mut Vec<u8>) -> Result<(), String> {
        if self.is_none_nil { term::append_arguments(&NoneAsNil(args), out) } else { term::append_arguments(args, out) }
    }

    /// Encodes a message as a term.
    pub(super) fn message(&self, to: Target, content: &impl Serialize) -> Result<Message, String> {
        let to = match to {
            Target::Name(name) => self.process(&name),
            to => to,
        };
        if self.is_none_nil {
            Message::new(to, Encoding::Term, &NoneAsNil(content))
        } else {
            Message::new(to, Encoding::Term, content)
        }
    }

    /// The process with this name in the node. Unlike a message to the name alone, one to this pair never fails there.
    fn process(&self, name: &str) -> Target {
        let node = self.node.get().map_or("nonode@nohost", String::as_str);
        Target::Term(Term::Tuple([name, node].map(|name| Term::Atom(Atom::new(name.to_owned()))).into()))
    }

    pub(super) fn feed(&self, bytes: &[u8]) {
        self.io.feed(bytes);
    }

    pub(super) fn end_input(&self) {
        self.io.end();
    }

    /// Its crash dump, once that exists.
    pub(super) fn dump(&self) -> Option<&Path> {
        self.dump.as_deref().filter(|dump| dump.exists())
    }

    /// The first line of its crash dump that says why it crashed.
    pub(super) fn slogan(&self) -> Option<String> {
        let path = self.dump.as_ref()?;
        let dump = std::fs::File::open(path).ok()?;
        let lines = io::BufRead::lines(io::BufReader::new(dump)).map_while(Result::ok).take(10);
        let slogan = lines.filter_map(|line| line.strip_prefix("Slogan: ").map(str::to_owned)).next();
        Some(format!("{} (crash dump: {})", slogan.unwrap_or_default(), path.display()))
    }
}

/// The state of a node's console.
#[derive(Debug, Default)]
pub(super) struct IoServer {
    /// Held while a request prints, so that all output stays in order.
    pub(super) printing: tokio::sync::Mutex<()>,
    pub(super) input: Mutex<FedInput>,
    fed: Notify,
    /// Whether readers want binaries: Elixir does.
    pub(super) binary: AtomicBool,
}

#[derive(Debug, Default)]
pub(super) struct FedInput {
    /// The characters that no request has read.
    pub(super) text: VecDeque<char>,
    /// The beginning of a character.
    partial: Vec<u8>,
    has_ended: bool,
}

impl IoServer {
    fn feed(&self, bytes: &[u8]) {
        let mut input = self.input.lock();
        let all = [&input.partial[..], bytes].concat();
        let (text, partial) = match std::str::from_utf8(&all) {
            Err(error) if error.error_len().is_none() => all.split_at(error.valid_up_to()),
            _ => (&all[..], &[][..]),
        };
        input.text.extend(String::from_utf8_lossy(text).chars());
        input.partial = partial.to_vec();
        self.fed.notify_waiters();
    }

    fn end(&self) {
        self.input.lock().has_ended = true;
        self.fed.notify_waiters();
    }

    /// Waits until `take` takes something from the input. Returns `None` at its end.
    pub(super) async fn read(&self, mut take: impl FnMut(&mut VecDeque<char>) -> Option<String>) -> Option<String> {
        loop {
            let fed = self.fed.notified();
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
            fed.await;
        }
    }
}
