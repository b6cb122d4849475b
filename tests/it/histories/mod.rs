//! Workloads, and the checks of what their clients saw.

mod etcd;
mod future_sizes;
mod page;
mod saved;
mod verdicts;
mod workloads;
