//! Groups with hooks under `peer::main!()`.

#[path = "support/groups.rs"]
mod groups;
mod support;

peer::main!();
