//! The cause in a report, its evidence, and bundles.

mod catalogue;
mod causes;
