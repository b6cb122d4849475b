//! Protocol 1 as servers that were built with release 3ac98b1 speak it.
//!
//! Their boot specification lacks a field, their panics carry the backtrace, and they know no message after
//! `ToPeer::Barrier`. The origin speaks first, so it has to recognise them by their executable.

use std::path::Path;

use super::message::{self, BootSpec};
use crate::api::options::Exec;
use crate::diag::panic::RemotePanic;
use crate::os::elf::Elf;

/// The link-time tables of that release. Later ones lack the first.
const TABLES: [&str; 2] = ["linkme_SUITES", "linkme_HOOKS"];
/// The table of every executable that contains this crate.
const FUNCTIONS: &str = "linkme_REMOTE_FUNCTIONS";

/// The numbers of the variants `ToPeer::Boot` and `ToOrigin::Panic`.
const BOOT: u8 = 0;
const PANIC: u8 = 3;

/// Whether such a server is the program, or is named behind a prefix.
pub(crate) fn is_spoken_by(exec: &Exec) -> bool {
    let words = std::iter::once(&*exec.program).chain(exec.args.iter().map(Path::new));
    let server = words.filter_map(Elf::open).find(|elf| elf.has(FUNCTIONS));
    server.is_some_and(|elf| TABLES.iter().all(|table| elf.has(table)))
}

pub(crate) fn boot_frame(spec: &BootSpec) -> Vec<u8> {
    let identity = (spec.protocol, &spec.name, &spec.host, spec.longnames, &spec.origin, spec.token);
    let rest = (&spec.connect, spec.build, spec.frame_limit, spec.terminal, spec.input, spec.debug, &spec.directory);
    message::small(&(BOOT, identity, rest))
}

/// The number of the call and its panic, if the frame reports one.
pub(crate) fn panic(frame: &[u8]) -> Option<(u64, RemotePanic)> {
    let ((seq, message, location, backtrace), _) = message::decode(frame.strip_prefix(&[PANIC])?).ok()?;
    Some((seq, RemotePanic::with_backtrace(message, location, backtrace)))
}
