//! What the origin keeps for a node of Erlang, and for a Rust node that distribution controls.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;

use tokio::sync::Notify;

use crate::distribution::{Member, Process, encoded};
use crate::protocol::wire::message::{BootSpec, Connect};
use crate::term::{Atom, Term};
use crate::util::mutex::Mutex;

/// What the origin keeps for such a node.
#[derive(Debug, Default)]
pub(in crate::origin) struct ErlangNode {
    pub(in crate::origin) io: IoServer,
    /// Its name for itself: `nonode@nohost` if it is not distributed.
    pub(super) node: OnceLock<String>,
    /// The applications that the boot of its release starts.
    pub(super) booted: Vec<Atom>,
    /// Why the node could not start.
    pub(in crate::origin) problem: OnceLock<String>,
    /// The process of this one that controls it over distribution, until it is attached.
    pub(super) control: Mutex<Option<(Member, Process)>>,
    /// Where it writes its crash dump.
    pub(in crate::origin) dump: Option<PathBuf>,
}

impl ErlangNode {
    pub(super) fn take_control(&self) -> Option<(Member, Process)> {
        self.control.lock().take()
    }

    /// Makes a Rust node connect by distribution, if that is its control connection.
    pub(in crate::origin) fn complete(&self, spec: BootSpec) -> BootSpec {
        let Some((member, process)) = &*self.control.lock() else { return spec };
        let origin = encoded::term(&Term::Pid(process.pid().clone()));
        let connect =
            Connect::Distribution { origin, cookie: member.cookie().to_owned(), epmd_port: member.epmd_port() };
        // So `Peer::node` is its name in the cluster.
        BootSpec { connect, host: Some("localhost".to_owned()), ..spec }
    }

    /// Whether it has begun its crash dump.
    pub(in crate::origin) fn dumps(&self) -> bool {
        self.dump.as_ref().is_some_and(|dump| dump.exists())
    }

    /// The first line of its crash dump that says why it crashed.
    pub(in crate::origin) fn slogan(&self) -> Option<String> {
        let path = self.dump.as_ref()?;
        let dump = std::fs::File::open(path).ok()?;
        let lines = io::BufRead::lines(io::BufReader::new(dump)).map_while(Result::ok).take(10);
        let slogan = lines.filter_map(|line| line.strip_prefix("Slogan: ").map(str::to_owned)).next();
        Some(format!("{} (crash dump: {})", slogan.unwrap_or_default(), path.display()))
    }
}

/// The state of a node's console.
#[derive(Debug, Default)]
pub(in crate::origin) struct IoServer {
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
    pub(in crate::origin) fn feed(&self, bytes: &[u8]) {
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

    pub(in crate::origin) fn end(&self) {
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
