//! The options of a run, from the command line and the environment.

/// How to run a plan.
#[derive(Default)]
pub(crate) struct Options {
    /// How many nodes of this run may run at once.
    pub(crate) slots: u32,
    /// Whether output is shown live.
    pub(crate) live: bool,
    /// Whether results keep the output of tests that pass.
    pub(crate) keeps_output: bool,
    /// Whether ignored tests run, too.
    pub(crate) ignored: bool,
    /// Whether everything but sequences runs in a random order.
    pub(crate) shuffle: bool,
    /// The seed of random orders.
    pub(crate) seed: u64,
    /// Whether the user chose the seed. Then it overrides the seeds of groups.
    pub(crate) seeded: bool,
    /// Multiplies every time limit.
    pub(crate) factor: f64,
    /// Whether no further test starts after a failure.
    pub(crate) fail_fast: bool,
    pub(crate) filtered: usize,
}
