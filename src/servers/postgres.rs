//! PostgreSQL. Shared functions find the programs, run `initdb`, start the run's server and prepare
//! each template.

mod builder;
mod database;
mod initdb;
mod installation;
mod layout;
mod migration;
mod name;
mod process;
mod psql;
mod script;
mod server;

pub use builder::{Postgres, postgres};
pub use database::{Database, Template};
pub use server::Server;
