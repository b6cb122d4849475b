//! Messages between a test and its nodes, and between nodes.

mod groups;
mod messages;
mod traffic;
mod undeliverable;
