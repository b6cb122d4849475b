//! The options of a run, from the command line and the environment.

use std::time::Duration;

use crate::event::EventSink;

/// How to run a plan.
#[derive(Default)]
pub(crate) struct RunOptions {
    /// How many nodes of this run may run at once.
    pub(crate) slots: u32,
    /// Whether output is shown live.
    pub(crate) has_live_output: bool,
    /// Whether results keep the output of tests that pass.
    pub(crate) keeps_output: bool,
    /// Whether ignored tests run, too.
    pub(crate) runs_ignored: bool,
    /// Whether tests and groups run in a random order. Sequences keep their order.
    pub(crate) shuffle: bool,
    /// The seed for shuffling.
    pub(crate) seed: u64,
    /// Whether the user chose `seed`. If so, it overrides the groups' own seeds.
    pub(crate) is_seed_explicit: bool,
    /// The factor by which every time limit is multiplied.
    pub(crate) timetrap_factor: f64,
    /// Whether no further test starts after a failure.
    pub(crate) fail_fast: bool,
    /// For how long each test with a nemesis runs in rounds.
    pub(crate) campaign_duration: Option<Duration>,
    pub(crate) filtered_out: usize,
    /// Set if the groups stay open for later plans, as under stock libtest. It receives their live
    /// output.
    pub(crate) persistent_group_sink: Option<EventSink>,
}
