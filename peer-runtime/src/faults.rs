//! The interface through which `peer-faults` adds networks and simulated disks to peers.
//!
//! That crate registers itself in a link-time table. So this crate is the same with and without the feature `faults`.

pub mod device;
pub(crate) mod network;
pub mod session;
pub mod table;
