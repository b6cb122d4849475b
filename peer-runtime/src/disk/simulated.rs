//! The peer works in a real directory. Each sync copies a part of it into an *image*, and a power loss restores that.

mod content;
mod controller;
mod device;
mod faults;
mod image;
mod live;
mod names;
mod restore;

pub(crate) use device::Device;
