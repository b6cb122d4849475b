// `main.rs` includes this file in a group.

mod children;
mod clients;
pub(crate) mod etcd;
mod faults;
mod groups;
mod machines;
mod peers;
mod postgres;
mod redis;
mod refused;
mod reports;
mod runners;
mod survival;
