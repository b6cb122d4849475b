//! Reads the symbols, the debug information and the machine code of a program.

pub(crate) mod names;
pub(crate) mod prologue;
pub(crate) mod sections;
pub(crate) mod symbols;
pub(crate) mod units;
