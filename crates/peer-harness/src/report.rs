//! Reports for people and for programs. No other module of the harness prints.
//!
//! Under `peer::main!()`, one thread receives the events of the run and owns all reporters
//! ([`start`]). Under stock libtest, each test's own thread prints the events ([`Libtest`]).
//!
//! The output of other processes is stored unchanged, because `--format json` needs it that way.
//! Control characters are replaced where text is displayed, because only the code that prints knows
//! whether colors are enabled.

#[cfg(feature = "harness")]
mod bundle;
mod campaign;
mod early_exit;
mod formats;
mod forwarded;
mod length;
mod libtest;
mod live;
#[cfg(feature = "harness")]
mod message;
mod notes;
mod plain;
mod plain_test;
#[cfg(feature = "harness")]
mod progress;
#[cfg(feature = "harness")]
mod reporter;
#[cfg(feature = "harness")]
mod running;
#[cfg(feature = "harness")]
mod settings;
#[cfg(feature = "harness")]
mod terminal;
mod uncaptured;

pub(crate) use early_exit::early_exit;
pub(crate) use forwarded::Forwarded;
pub(crate) use libtest::{Destination, Libtest};
pub(crate) use live::{flush as flush_live, sink as live_sink};
pub(crate) use notes::note;
pub(crate) use plain::problems;
pub(crate) use plain_test::{
    PlainReport, print_all_postponed, print_captured, print_muted, print_postponed, save_output,
};
#[cfg(feature = "harness")]
pub(crate) use reporter::{list, print, start};
#[cfg(feature = "harness")]
pub(crate) use running::print_running;
#[cfg(feature = "harness")]
pub(crate) use settings::{Format, ReportSettings};
pub(crate) use uncaptured::{after_run, print_cleared, print_note};
