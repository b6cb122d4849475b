//! The tests of the bugs, with each bug switched off. They pass.

#[path = "cases/errors.rs"]
mod errors;
#[path = "cases/hangs.rs"]
mod hangs;
#[path = "cases/quiet.rs"]
mod quiet;
#[path = "cases/shop.rs"]
mod shop;

const HAS_BUGS: bool = false;
