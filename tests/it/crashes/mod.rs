//! The verdict after a crash or another incident, and warnings.
//!
//! Two matrices take their expectations from the tables in `docs/src/crashes.md`: `incident_matrix`
//! from "What fails and what warns", and `operation_matrix` from "What excuses a crash".

mod answers;
#[cfg(target_os = "linux")] // Needs /proc.
mod busy_servers;
mod caveats;
mod exceptions;
mod excuses;
mod expected_exits;
mod explanations;
#[cfg(unix)] // Needs a POSIX shell.
mod final_status;
#[cfg(unix)] // Needs Unix programs.
mod formats;
mod guards;
mod healthy;
mod incident_matrix;
mod incident_table;
mod links;
mod lost_errors;
#[cfg(unix)] // Needs faults.
mod operation_matrix;
mod owners;
mod received_errors;
mod scopes;
mod servers;
mod statics;
mod stop_order;
mod strict;
#[cfg(unix)] // Needs faults.
mod under_nemesis;
mod unexpected_ends;
mod unnoticed;
mod unwinding;
