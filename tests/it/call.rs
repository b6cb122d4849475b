//! Calls and casts: what they return, and how they fail.

mod all;
mod backtraces;
mod calls;
mod errors;
mod large;
mod panics;
mod refused;
mod values;
