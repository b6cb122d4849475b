//! Reads and writes the bytes of a control connection. A node uses blocking I/O on its own threads.
//! Origins, and tunnels through Erlang distribution, use the asynchronous reader.

pub mod blocking;
pub mod reader;
