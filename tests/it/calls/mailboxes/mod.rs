//! Messages between a test and its nodes, and between nodes.

mod catch_up;
mod groups;
mod messages;
mod misspelled;
mod traffic;
mod undeliverable;
