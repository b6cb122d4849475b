//! The cause in a report, its evidence, and bundles.

mod facts;
mod logged;
mod memory;
mod tutorial;
