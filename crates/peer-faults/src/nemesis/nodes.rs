//! Observes the nodes of a nemesis, and injects and heals their faults.

pub(crate) mod board;
pub(crate) mod cluster;
pub(crate) mod crashes;
mod damage;
pub(crate) mod evidence;
mod holds;
pub(crate) mod inject;
mod member;
pub(crate) mod roles;
pub(crate) mod triggers;
