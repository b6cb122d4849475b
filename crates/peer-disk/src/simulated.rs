//! The simulated disk. The peer works in a real directory. Each sync copies the synced data into an in-memory *image*,
//! and a power loss restores the directory from that image.

mod capture;
mod contents;
mod controller;
mod device;
mod faults;
mod finder;
mod image;
mod index;
mod journal;
mod live;
mod mirror;
mod names;
mod outside;
mod queue;
mod recorder;
mod restore;

pub use device::Device;
