//! Stopping nodes: each policy, stop hooks, twice, while booting; and why a peer is down.

mod gone;
mod graceful;
mod hooks;
mod policies;
mod reasons;
mod twice;
