//! The simulated disk. The peer works in a real directory. Each sync copies the synced data into an in-memory *image*,
//! and a power loss restores the directory from that image.

mod content;
mod controller;
mod device;
mod faults;
mod image;
mod live;
mod names;
mod restore;

pub(crate) use device::Device;
