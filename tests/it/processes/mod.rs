//! What `peer` does to a process: tracing, debuggers and other tools.
