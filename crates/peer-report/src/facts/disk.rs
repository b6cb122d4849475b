//! The faults of a simulated disk, and what they have undone.

#[warn(
    missing_docs,
    missing_debug_implementations,
    reason = "`peer` exports these types"
)]
pub mod loss;
pub mod sync_fault;
pub mod words;
