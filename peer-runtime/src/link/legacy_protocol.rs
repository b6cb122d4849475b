//! Compatibility with servers that were built with commit 3ac98b1 of this library. They speak an
//! older variant of protocol version 1.
//!
//! The variant differs in three ways. The boot specification has one field fewer, panic messages
//! include the backtrace, and no message after `ToPeer::Barrier` exists.
//!
//! The variant cannot be negotiated, because the origin sends the first message. The origin
//! therefore recognises such a server by inspecting its executable.

use std::path::Path;

use peer_inspect::Elf;
use peer_node::diag::panic::RemotePanic;
use peer_node::protocol::wire::message::{self, BootSpec};

use crate::options::Exec;

/// The link-time tables that identify an executable of release 3ac98b1. Later releases lack
/// `linkme_SUITES`.
const LEGACY_TABLES: [&str; 2] = ["linkme_SUITES", "linkme_HOOKS"];
/// The link-time table that is present in every executable that contains this crate.
const FUNCTIONS_TABLE: &str = "linkme_REMOTE_FUNCTIONS";

/// The tags with which postcard encodes the enum variants `ToPeer::Boot` and `ToOrigin::Panic`.
const BOOT_TAG: u8 = 0;
const PANIC_TAG: u8 = 3;

/// Whether `exec` runs a server of release 3ac98b1, either as its program or as an argument of a
/// wrapper command.
pub(crate) fn is_spoken_by(exec: &Exec) -> bool {
    let words = std::iter::once(&*exec.program).chain(exec.args.iter().map(Path::new));
    // The server is the first word that names an executable with this library.
    let server = words
        .filter_map(Elf::open)
        .find(|elf| elf.has_section(FUNCTIONS_TABLE));
    server.is_some_and(|elf| LEGACY_TABLES.iter().all(|table| elf.has_section(table)))
}

/// Encodes `ToPeer::Boot` without the field `announces_crashes`.
pub(crate) fn boot_frame(spec: &BootSpec) -> Vec<u8> {
    // Postcard writes no names and no delimiters, so nested tuples have the same bytes as a struct
    // with their fields.
    let identity = (
        spec.protocol,
        &spec.name,
        &spec.host,
        spec.longnames,
        &spec.origin,
        spec.token,
    );
    let settings = (
        &spec.transport,
        spec.build,
        spec.frame_limit,
        spec.terminal_pid,
        spec.has_input,
        spec.debug,
        &spec.directory,
    );

    message::to_frame(&(BOOT_TAG, identity, settings))
}

/// Decodes a panic frame into the call's sequence number and the panic. Returns `None` for any
/// other frame.
pub(crate) fn decode_panic(frame: &[u8]) -> Option<(u64, RemotePanic)> {
    let encoded_fields = frame.strip_prefix(&[PANIC_TAG])?;
    let (fields, _payload) = message::decode(encoded_fields).ok()?;
    let (seq, message, location, backtrace) = fields;

    let panic = RemotePanic::with_backtrace(message, location, backtrace);
    Some((seq, panic))
}
