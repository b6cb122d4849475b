//! A *bundle* is the directory that is saved for a failed test attempt. It contains the report, crash dumps, the files
//! of the nodes, and an HTML page that shows them all.
//!
//! The path of a bundle is `<target>/peer-dumps/<run>/<executable>/<test>`.

pub(crate) mod campaign;
mod contents;
pub(crate) mod cores;
mod error;
mod files;
pub(crate) mod github;
pub(crate) mod index;
mod run;
pub(crate) mod sources;
mod write;

pub(crate) use error::WriteError;
pub(crate) use files::Files;
pub(crate) use run::{executable, is_wanted, save};
pub(crate) use write::Bundle;
