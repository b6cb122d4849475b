//! PostgreSQL. Shared functions find the programs, run `initdb`, start the run's server and prepare
//! each template.

mod admin;
mod builder;
mod cache;
mod database;
mod dump;
mod exchange;
mod existing;
mod gate;
mod initdb;
mod installation;
mod locale;
mod mark;
mod name;
mod own_server;
mod owner;
mod plain;
mod policies;
mod process;
mod psql;
mod reclaim;
mod role_hints;
mod server;
mod session;
mod side_effects;
mod slow_step;
mod statements;
mod step_list;
mod steps;
mod templates;
mod tool;
mod version_table;

pub use builder::{Postgres, postgres};
pub use database::{Database, Template};
pub use server::Server;
pub use tool::MigrationTool;
