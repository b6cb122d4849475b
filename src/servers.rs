//! Gives any test a PostgreSQL or Redis database, from the programs that are installed on the
//! machine.
//!
//! Needs the feature `servers`.
//!
//! ```test_harness,no_run
//! #[tokio::test] // or #[peer_test], or #[test] with `peer::block_on`
//! async fn stores_an_order() -> peer::Result {
//!     let db = peer::servers::postgres()
//!         .migrations("migrations")
//!         .database()
//!         .await?;
//!     // Your own client connects to `db.url()`.
//!     assert_eq!(
//!         db.sql("INSERT INTO orders (item) VALUES ('tea') RETURNING id")
//!             .await?,
//!         "1"
//!     );
//!     Ok(())
//! }
//! ```
//!
//! | to get | use |
//! |---|---|
//! | a fresh database | [`Postgres::database`], [`Redis::database`] |
//! | the schema of your own migration tool | [`Postgres::migrate_with`] |
//! | test data | [`Postgres::fixtures`] |
//! | an ordinary role, to which grants and policies apply | [`Postgres::owner`] |
//! | a server to kill, pause, cut off or power off | [`Postgres::start`], [`Redis::start`] |
//!
//! The futures of this module need no tokio runtime.

mod blocking;
mod conversation;
mod error;
mod hold;
mod launch;
mod postgres;
mod programs;
mod redis;
mod settings;
mod url;
mod url_parts;
mod versions;

pub use error::{Error, ErrorKind};
pub use postgres::{Database, MigrationTool, Postgres, Server, Template, postgres};
pub use redis::{Redis, RedisDatabase, RedisServer, redis};
pub use versions::Versions;
