//! The tests of the bugs and the hangs, with each bug switched off. They pass.

#[path = "cases/bugs.rs"]
mod bugs;
#[path = "cases/clusters.rs"]
mod clusters;
#[path = "cases/hangs.rs"]
mod hangs;
#[path = "cases/settings.rs"]
mod settings;

const HAS_BUGS: bool = false;
