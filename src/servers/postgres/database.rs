//! Creates, copies and drops the databases of tests.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::name;
use super::psql::{self, Psql};
use crate::servers::error::Error;
use crate::servers::hold::Hold;

/// The time limit of a drop, which no limit of a test covers.
const DROP_LIMIT: Duration = Duration::from_secs(60);

/// A PostgreSQL database, from [`Postgres::database`](super::Postgres::database) or
/// [`Template::database`].
///
/// It belongs to the test that has created it, so a helper may drop this value and return only a
/// pool. When the test has passed, the database is dropped, even if it has connections. The report
/// of a failed test names it.
///
/// To use one database in several tests, return it from a [shared function](crate::shared). It also
/// stays if this value outlives its test in a static, and that test has not serialized it. On an
/// existing server, nothing drops it then. A pool alone does not keep it.
///
/// `Debug` hides the password, but the serialized form has it.
#[derive(Clone, Serialize, Deserialize)]
pub struct Database {
    /// Leads to the database from which this one is created and dropped.
    server: Psql,
    name: String,
    url: String,
    hold: Hold,
    /// Whether the database stays after a failure. Only the process that has created it knows that.
    #[serde(skip)]
    is_evidence: Option<Arc<AtomicBool>>,
}

impl Database {
    pub(super) async fn create(server: &Psql, template: Option<&str>) -> Result<Self, Error> {
        let name = name::of_test(&crate::test_name());
        let (url, is_evidence) = (
            server.url.with_database(&name),
            Some(Arc::new(AtomicBool::new(true))),
        );
        let database = Self {
            server: server.clone(),
            name,
            url: url.complete(),
            hold: Hold::default(),
            is_evidence,
        };
        // This comes first, because the test may end while the server creates the database.
        let last = database.clone();
        crate::at_end(move |has_passed| last.end(has_passed));
        let created = server.sql(&create(server, &database.name, template)).await;
        created
            .map_err(|error| error.below(format!("cannot create a database on {}", server.url)))?;
        crate::claim_output(database.name());
        crate::comment(format!("database: {url}"));
        Ok(database)
    }

    fn end(self, has_passed: bool) {
        let Self {
            server,
            name,
            hold,
            is_evidence,
            ..
        } = self;
        let is_evidence = is_evidence.is_some_and(|it| it.load(Ordering::Relaxed));
        // A template on the run's server ends with that server.
        let is_due = if is_evidence {
            has_passed
        } else {
            server.is_existing
        };
        if !is_due {
            return;
        }
        let script = format!("{} DROP DATABASE IF EXISTS {name};", close(&name));
        let dropped = hold
            .release()
            .and_then(|()| crate::block_on(psql::run(server.command(), script.into(), DROP_LIMIT)));
        if let (Err(error), true) = (dropped, server.is_existing) {
            error
                .below(format!("the database `{name}` stays on {}", server.url))
                .print();
        }
    }

    /// Makes the database end with its scope even after a failure, as a template does.
    pub(super) fn never_keep(&self) -> Result<(), Error> {
        let refusal = "other tests may use this database; call `into_template` in the shared \
                       function that creates it";
        self.is_evidence
            .as_ref()
            .ok_or_else(|| Error::new(refusal))?
            .store(false, Ordering::Relaxed);
        Ok(())
    }

    pub(super) fn psql(&self) -> Psql {
        Psql {
            url: self.server.url.with_database(&self.name),
            ..self.server.clone()
        }
    }

    /// Returns the URL for a client, such as
    /// `postgres://postgres:PASSWORD@127.0.0.1:20000/NAME?sslmode=disable`. On an existing server,
    /// it has the query of `PEER_POSTGRES_URL` instead.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the name: `peer_`, the end of the test's path, and a random part. It never needs
    /// quotes.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the host of the server.
    pub fn host(&self) -> &str {
        &self.server.url.host
    }

    /// Returns the port of the server.
    pub fn port(&self) -> u16 {
        self.server.url.port
    }

    /// Returns the user who owns the database.
    pub fn user(&self) -> &str {
        &self.server.url.user
    }

    /// Returns the password of that user. It is empty if neither `PEER_POSTGRES_URL` nor
    /// `PGPASSWORD` has one.
    pub fn password(&self) -> &str {
        &self.server.url.password
    }

    /// Runs statements in a new session of `psql`, and returns their rows: one on each line, with
    /// `|` between the columns, and without a final line break. Each statement commits by itself,
    /// unless the text has a `BEGIN`.
    ///
    /// # Errors
    /// Fails if the server cannot be reached, at the first statement that fails, or after ten
    /// minutes.
    pub async fn sql(&self, text: impl AsRef<str>) -> Result<String, Error> {
        self.psql().sql(text.as_ref()).await
    }

    /// Turns the database into a template for others. This ends its connections, and forbids new
    /// ones.
    ///
    /// Call it in a [shared function](crate::shared), so that your own code prepares a schema once
    /// in a run:
    ///
    /// ```test_harness,no_run
    /// use peer::servers::{Template, postgres};
    /// # async fn migrate(_: &str) -> peer::Result { Ok(()) }
    ///
    /// #[peer::shared]
    /// async fn schema() -> peer::Result<Template> {
    ///     let db = postgres().database().await?;
    ///     migrate(db.url()).await?; // for example with `sqlx::migrate!`
    ///     Ok(db.into_template().await?)
    /// }
    ///
    /// #[tokio::test]
    /// async fn begins_without_orders() -> peer::Result {
    ///     let db = schema().await?.database().await?;
    ///     assert_eq!(db.sql("SELECT count(*) FROM orders").await?, "0");
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// Fails if a shared function has returned this database, or if the server cannot be reached.
    pub async fn into_template(self) -> Result<Template, Error> {
        self.never_keep()?;
        let closed = self.server.sql(&close(&self.name)).await;
        closed
            .map_err(|error| error.below(format!("cannot turn `{}` into a template", self.name)))?;
        Ok(Template(self))
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Database({})", self.psql().url)
    }
}

/// A prepared database that tests copy, from [`Database::into_template`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Template(Database);

impl Template {
    /// Creates a copy for the calling test. The copy also has the template's
    /// `ALTER DATABASE .. SET`, and its `GRANT` and `REVOKE .. ON DATABASE`.
    ///
    /// # Errors
    /// Fails if the server cannot be reached, or cannot create the database.
    pub async fn database(&self) -> Result<Database, Error> {
        Database::create(&self.0.server, Some(&self.0.name)).await
    }
}

fn create(server: &Psql, name: &str, template: Option<&str>) -> String {
    // `FILE_COPY` needs two checkpoints, so it is faster only on a server that does not sync.
    let strategy = if server.version >= 15 && !server.is_existing {
        "STRATEGY FILE_COPY"
    } else {
        ""
    };
    // A connection to `template1` would prevent its copy.
    let Some(template) = template else {
        return format!("CREATE DATABASE {name} TEMPLATE template0 {strategy}");
    };
    // `TO` would quote a whole list as one element. `set_config` applies its value, so it suits
    // only those lists.
    format!(
        r"CREATE DATABASE {name} TEMPLATE {template} {strategy};
        SELECT format(
            CASE WHEN pair ~ '^(search_path|temp_tablespaces|[a-z]+_preload_libraries)='
                THEN 'SELECT set_config(%1$L, %2$L, true); ALTER %3$s DATABASE {name} SET %1$I FROM CURRENT'
                ELSE 'ALTER %3$s DATABASE {name} SET %1$I TO %2$L' END,
            split_part(pair, '=', 1), substr(pair, strpos(pair, '=') + 1),
            CASE WHEN setrole <> 0 THEN format('ROLE %s IN', setrole::regrole) END)
        FROM pg_db_role_setting, unnest(setconfig) pair
        WHERE setdatabase = (SELECT oid FROM pg_database WHERE datname = '{template}') \gexec
        SELECT 'REVOKE ALL ON DATABASE {name} FROM PUBLIC, CURRENT_USER', (
            SELECT string_agg(format('GRANT %s ON DATABASE {name} TO %s %s', privilege_type,
                CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
                CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END), ';')
            FROM aclexplode(datacl) WHERE cardinality(datacl) > 0)
        FROM pg_database WHERE datname = '{template}' AND datacl IS NOT NULL \gexec"
    )
}

/// Forbids and ends the connections to a database, if it exists. `DROP DATABASE .. (FORCE)` needs
/// version 13, and waits in steps of 100 ms.
fn close(name: &str) -> String {
    format!(
        "DO $$ BEGIN
            ALTER DATABASE {name} ALLOW_CONNECTIONS false;
        EXCEPTION WHEN invalid_catalog_name THEN END $$;
        DO $$ DECLARE backend int; is_done bool; BEGIN FOR round IN 1..5000 LOOP
            is_done := true;
            FOR backend IN SELECT pid FROM pg_stat_get_activity(NULL)
                WHERE datid = (SELECT oid FROM pg_database WHERE datname = '{name}') AND usesysid IS NOT NULL
            LOOP BEGIN
                PERFORM pg_terminate_backend(backend);
                is_done := false;
            EXCEPTION WHEN insufficient_privilege THEN END; END LOOP;
            EXIT WHEN is_done;
            PERFORM pg_sleep(0.002), pg_stat_clear_snapshot();
        END LOOP; END $$;"
    )
}
