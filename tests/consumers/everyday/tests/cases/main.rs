//! Twenty tests that fail. The target `score` rates their reports, and `fixed` runs them without
//! their bugs.

mod bugs;
mod clusters;
mod hangs;
mod healthy;
mod settings;

const HAS_BUGS: bool = true;
