//! The macros, groups, hooks, order, rounds and slots, and what a run prints.
//!
//! Most of these tests run a suite of `tests/fixtures/suites` as a user does, and check its output.
//! Some compare it with a file in `golden/`. `UPDATE_GOLDEN=1 cargo test --test it harness::`
//! writes these files again; read every line of the difference.
//!
//! Only `reports::wording` pins the sentences of a report. These tests check typed fields and the
//! data of their suite.

// The tools of these tests, which `ci` and `reports` use as well.
pub(crate) mod assertions;
pub(crate) mod events;
pub(crate) mod golden;
pub(crate) mod normalize;
pub(crate) mod scenario;
pub(crate) mod suites;
mod traced_run;

mod exits;
mod failures;
mod groups;
mod hangs;
mod interrupts;
mod labels;
#[cfg(unix)] // Needs a shell.
mod later_output;
mod live_output;
mod macros;
mod options;
mod panics;
mod ranks;
mod rounds;
mod shared_output;
mod shuffles;
mod skips;
mod slots;
mod terminal;
mod unwritable_output;
mod whole;
