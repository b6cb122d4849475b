//! The bundle of a failed attempt: its report, crash dumps, the files of its nodes, and a page that shows everything.
//!
//! It is in `<target>/peer-dumps/<run>/<executable>/<test>`.

mod cores;
mod files;
pub(crate) mod github;
pub(crate) mod index;
mod page;
mod run;
pub(crate) mod sources;
mod write;

pub(crate) use cores::Core;
pub(crate) use files::{FileEntry, Files};
pub(crate) use run::{executable, is_wanted};
pub(crate) use write::{Bundle, crash_dump_name};
