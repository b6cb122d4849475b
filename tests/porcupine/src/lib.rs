//! Gives the same events to the checkers of `peer` and to porcupine-rs.

mod events;
mod models;
mod simulation;

pub use events::{Event, for_peer, for_porcupine};
pub use models::{Register, Text};
pub use simulation::{Simulated, Simulation};
