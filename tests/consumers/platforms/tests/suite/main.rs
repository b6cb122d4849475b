//! What the book promises on each platform.
#![cfg(unix)]
#![allow(
    unexpected_cfgs,
    reason = "the macros of inventory name targets of newer compilers"
)]

mod child;
mod first;
mod nodes;
mod reports;
mod resources;
mod shared;
mod teardown;
