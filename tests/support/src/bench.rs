//! What the benchmarks share.

pub mod cpu;
pub mod marks;
pub mod parts;
pub mod table;
