//! Messages in both directions.

mod groups;
mod messages;
mod refused;
mod traffic;
