//! Reports for people and for programs. No other module of the harness prints.
//!
//! Under `peer::main!()`, one thread receives the events of the run and owns all reporters
//! ([`start_reporter`]). Under stock libtest, each test's own thread prints the events
//! ([`LibtestReporter`]).
//!
//! The output of other processes is stored unchanged, because `--format json` needs it that way.
//! Control characters are replaced where text is displayed, because only the code that prints knows
//! whether colors are enabled.

#[cfg(feature = "harness")]
mod bundle;
mod campaign;
mod early_exit;
mod formats;
#[cfg(feature = "harness")]
mod index_entry;
mod libtest;
mod live_output;
#[cfg(feature = "harness")]
mod message;
mod notes;
mod output_forwarder;
mod plain_test;
#[cfg(feature = "harness")]
mod progress;
#[cfg(feature = "harness")]
mod reporter;
#[cfg(feature = "harness")]
mod running;
#[cfg(feature = "harness")]
mod settings;
mod stderr;
#[cfg(feature = "harness")]
mod terminal;
mod uncaptured;
mod verbosity;

pub(crate) use early_exit::early_exit;
pub(crate) use libtest::{LibtestReporter, ReportDestination};
pub(crate) use live_output::{flush as flush_live, sink as live_sink};
pub(crate) use notes::render_note;
pub(crate) use output_forwarder::OutputForwarder;
#[cfg(feature = "harness")]
pub(crate) use plain_test::write_provisional_bundle;
pub(crate) use plain_test::{
    PlainTestReport, print_all_postponed, print_captured, print_muted, print_postponed,
    print_slow_test, print_wait, save_dumps, save_output,
};
#[cfg(feature = "harness")]
pub(crate) use reporter::{print_test_list, print_to_stdout, start_reporter};
#[cfg(feature = "harness")]
pub(crate) use running::print_running;
#[cfg(feature = "harness")]
pub(crate) use settings::{ReportFormat, ReportSettings};
pub(crate) use stderr::print_problems;
pub(crate) use uncaptured::{print_cleanup_result, print_events_after_run, print_note};
