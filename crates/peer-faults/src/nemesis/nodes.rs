//! Observes the nodes of a nemesis, and injects and heals their faults.
//!
//! | module | job |
//! |---|---|
//! | `cluster` | the nodes and their network, and which faults they can take |
//! | `roles` | finds the node that has a role, such as the leader |
//! | `changes` | notices a role that moves and a node that restarts, for busy clients |
//! | `triggers` | listens to lines and syncs, and finds the fault that they fire |
//! | `board` | lists the faults that have begun and are not yet healed |
//! | `inject` | runs one fault from its beginning to its healing |
//! | `controller`, `holds` | act on one node for all faults that overlap on it |
//! | `damage` | damages a file |
//! | `crashes` | watches for a node that fails by itself |
//! | `evidence` | records what the faults did, for the error of a failed run |
//!
//! These modules identify a fault by the index of its step in the schedule.

pub(crate) mod board;
pub(crate) mod changes;
pub(crate) mod cluster;
mod controller;
pub(crate) mod crashes;
mod damage;
pub(crate) mod evidence;
mod holds;
pub(crate) mod inject;
pub(crate) mod roles;
pub(crate) mod triggers;
