//! The same tests under our own harness.

mod crashes;

peer::main!();
