//! The names inside other libraries that reports rely on, in one module for each library.
//!
//! Any release of a library may change a private name. So each module also lists public names that
//! imply the private ones. If an executable has the public name without the private one, the report
//! says that it does not recognise the library (see [`UnrecognisedItem`]).
//!
//! A name with a `*` is a pattern for [`matches_pattern`]. It stands for a public item that is
//! defined in a private module. A name that begins with a digit is a part of a mangled symbol.

pub mod h2;
pub mod hyper;
pub mod language;
pub mod libtest;
mod recognition;
pub mod tokio;

pub use recognition::{
    EvidenceLoss, OuterTypes, TypeContainment, UnrecognisedItem, matches_pattern,
};
