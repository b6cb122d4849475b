//! Plain SQL files: those of `migrations` and of `fixtures`.

mod apply;
mod layout;
mod lexer;
mod order;
mod script;
mod sections;

pub(super) use apply::{load_fixtures, migrate};
