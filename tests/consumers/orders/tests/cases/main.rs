//! Twenty-two tests that fail. The target `score` rates their reports, and `fixed` runs sixteen
//! without their bugs.

mod errors;
mod hangs;
mod healthy;
mod quiet;
mod shop;

const HAS_BUGS: bool = true;
