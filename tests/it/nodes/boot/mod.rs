//! Starting nodes: options, executables, names, what a node knows about itself, and boots that
//! fail.

mod failures;
mod identity;
mod namesakes;
mod options;
mod outdated;
mod own_main;
mod prefixes;
mod start;
