//! The PostgreSQL server of one test.

use std::fmt;

use super::psql::{AdminRights, DatabaseLogins, PsqlLogin};
use crate::Peer;
use crate::servers::error::Error;
use crate::servers::launch::stands_for_peer;

/// A PostgreSQL server that ends with its test, from [`Postgres::start`](super::Postgres::start).
/// It has all methods of [`Peer`], and its data is in `data`, below [`Peer::priv_dir`].
///
/// ```no_run
/// # async fn test() -> peer::Result {
/// let server = peer::servers::postgres().start().await?;
/// server.sql("CREATE TABLE orders AS SELECT 1 AS id").await?;
/// server.kill().await?;
/// server.restart().await?;
/// assert_eq!(server.sql("SELECT id FROM orders").await?, "1");
/// # Ok(()) }
/// ```
#[derive(Clone)]
pub struct Server {
    peer: Peer,
    /// The login of this handle.
    psql: PsqlLogin,
    superuser: PsqlLogin,
    url: String,
}

stands_for_peer!(Server);

impl Server {
    pub(super) fn new(peer: Peer, logins: DatabaseLogins) -> Self {
        let psql = logins.of_test();
        Self {
            peer,
            url: psql.url.to_string_with_password(),
            psql,
            superuser: logins.superuser,
        }
    }

    /// Returns a handle to the same server that logs in as the superuser, as
    /// [`Database::as_superuser`](super::Database::as_superuser) does.
    #[must_use = "the original handle keeps its role"]
    pub fn as_superuser(&self) -> Self {
        let logins = DatabaseLogins {
            superuser: self.superuser.clone(),
            admin_rights: AdminRights::Superuser,
            owner: None,
        };
        Self::new(self.peer.clone(), logins)
    }

    /// Returns the URL of the database `postgres`, with the user and the password. A restart does
    /// not change it.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the password of the superuser `postgres`, and of the role of the option
    /// [`owner`](super::Postgres::owner).
    pub fn password(&self) -> &str {
        &self.psql.url.password
    }

    /// Runs statements in the database `postgres`, as [`Database::sql`](super::Database::sql) does.
    ///
    /// # Errors
    /// Fails if the server cannot be reached, or at the first statement that fails.
    pub async fn sql(&self, text: impl AsRef<str>) -> Result<String, Error> {
        self.psql.sql(text.as_ref()).await
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Server({})", self.psql.url)
    }
}
