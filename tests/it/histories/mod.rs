//! Workloads, and the checks of what their clients saw. `tests/porcupine` compares the verdicts
//! with those of another checker.

mod calls;
mod etcd;
mod final_phase;
mod future_sizes;
mod page;
mod reports;
mod requirements;
mod saved;
mod vacuous;
mod verdicts;
mod workloads;
