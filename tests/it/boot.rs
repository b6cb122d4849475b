//! Starting nodes: options, executables, names, what a node knows about itself, and boots that
//! fail.

mod exec;
mod identity;
mod namesakes;
mod options;
mod outdated;
mod refused;
mod start;
