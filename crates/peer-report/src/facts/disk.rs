//! The faults of a simulated disk, and what they have undone.

pub mod loss;
pub mod sync_fault;
pub mod words;
