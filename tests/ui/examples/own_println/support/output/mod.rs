//! Names a file by its path.

#[path = "../../shared/macros.rs"]
mod macros;
