//! Workloads, and the checks of what their clients saw.
