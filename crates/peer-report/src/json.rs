//! Writes reports as JSON.

pub mod object;
pub mod result_json;
