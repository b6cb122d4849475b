//! Creates, copies and drops the databases of tests.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::admin::ServerAdmin;
use super::gate::ConnectionGate;
use super::mark::DatabaseMark;
use super::psql::{DatabaseLogins, PsqlLogin};
use super::side_effects::ServerSnapshot;
use super::{dump, name, policies, role_hints, statements, version_table};
use crate::servers::error::{Error, ErrorKind, WithKind, print_note};
use crate::servers::hold::HandleCount;

/// The time limit of a drop, which no limit of a test covers.
const DROP_TIMEOUT: Duration = Duration::from_secs(60);

/// A PostgreSQL database, from [`Postgres::database`](super::Postgres::database) or
/// [`Template::database`].
///
/// It belongs to the test that has created it, so a helper may drop this value and return only a
/// pool. When the test has passed, the database is dropped, even if it has connections.
///
/// To use one database in several tests, return it from a [shared function](crate::shared). It also
/// stays until the end of the run if this value outlives its test in a static, and that test has
/// not serialized it. A pool alone does not keep it.
///
/// `Debug` hides the password, but the serialized form has it.
///
/// # After a failure
/// The test's bundle has the committed rows as the output of `pg_dump`, without owners, rights and
/// the settings of the database. The report has the command that loads it.
/// [Secrets](crate::secrets) are masked, so a password that is also a name in the schema breaks
/// the statements with that name.
///
/// There is no dump if it would exceed 16 MiB or 5 s, if a table has an exclusive lock or hides
/// rows from the user, or if the `pg_dump` beside `psql` is missing or older than the server. The
/// report then says why. A database from a shared function or from another test is never dumped.
///
/// The run also keeps the directory of its server, which takes 40 MB or more, for as long as it
/// keeps its bundles.
#[derive(Clone, Serialize, Deserialize)]
pub struct Database {
    server: ServerAdmin,
    source: DatabaseSource,
    name: String,
    /// How this handle logs in.
    login: PsqlLogin,
    url: String,
    hold: HandleCount,
    /// `None` in any process but the one that has created the database.
    #[serde(skip)]
    is_template: Option<Arc<AtomicBool>>,
    #[serde(skip)]
    server_before_schema: Arc<OnceLock<ServerSnapshot>>,
}

/// What a new database is a copy of.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct DatabaseSource {
    pub(super) template: String,
    /// Further options of `CREATE DATABASE`.
    pub(super) options: String,
    /// The role of the option `owner`.
    pub(super) owner: Option<String>,
    /// Whether no step has prepared the template, so that the test makes its own schema.
    pub(super) is_empty: bool,
    /// Whether only SQL files have migrated the template, and no table records their versions.
    pub(super) lacks_versions: bool,
}

impl DatabaseSource {
    pub(super) fn empty() -> Self {
        Self {
            // A connection to `template1` would prevent its copy.
            template: "template0".to_owned(),
            options: String::new(),
            owner: None,
            is_empty: false,
            lacks_versions: false,
        }
    }
}

impl Database {
    /// Creates a database for the calling test.
    pub(super) async fn create(
        server: &ServerAdmin,
        source: DatabaseSource,
    ) -> Result<Self, Error> {
        let database = Self::new(server, source, false);
        let is_dumped = Arc::default();
        let gate = database.create_on_server(Arc::clone(&is_dumped)).await?;

        // Row level security would hide rows from the dump of an ordinary role.
        let psql = database.logins().superuser;
        if psql.is_existing {
            crate::comment(format!("database: {}", psql.url));
        } else {
            // The server has stopped by the time that somebody reads the report.
            crate::comment(format!("database: {}", database.name));
        }
        crate::claim_output(database.name());

        let server = server.clone();
        let role = database.user().to_owned();
        let before_dump = move || {
            gate.reopen();
            if let Some(settings) = role_hints::describe_role_settings(&server, &role) {
                crate::comment(settings);
            }
        };
        dump::register_dump(
            psql,
            &database.name,
            database.source.lacks_versions,
            is_dumped,
            before_dump,
        );
        Ok(database)
    }

    /// Creates a database that ends with the run, even after a failure.
    pub(super) async fn create_for_template(
        server: &ServerAdmin,
        source: DatabaseSource,
    ) -> Result<Self, Error> {
        let database = Self::new(server, source, true);
        database.create_on_server(Arc::default()).await?;
        Ok(database)
    }

    fn new(server: &ServerAdmin, source: DatabaseSource, is_template: bool) -> Self {
        let name = name::database_name_for_test(&crate::test_name());
        let logins = DatabaseLogins {
            superuser: server.psql.with_database(&name),
            admin_rights: server.rights,
            owner: source.owner.clone(),
        };
        let login = logins.of_test();
        Self {
            server: server.clone(),
            source,
            name,
            url: login.url.to_string_with_password(),
            login,
            server_before_schema: Arc::default(),
            hold: HandleCount::default(),
            is_template: Some(Arc::new(AtomicBool::new(is_template))),
        }
    }

    async fn create_on_server(&self, is_dumped: Arc<AtomicBool>) -> Result<ConnectionGate, Error> {
        // This comes first, because the test may end while the server creates the database.
        let gate = self.end_with_test(is_dumped);

        let DatabaseSource {
            template, options, ..
        } = &self.source;
        let psql = &self.server.psql;
        // `FILE_COPY` needs two checkpoints, so it is faster only on a server that does not sync.
        let strategy = if psql.version >= 15 && !psql.is_existing {
            "STRATEGY FILE_COPY"
        } else {
            ""
        };
        let owner = match &self.source.owner {
            Some(role) => format!("OWNER {}", statements::quote_identifier(role)),
            None => String::new(),
        };
        let name = &self.name;
        let mut script =
            format!("CREATE DATABASE {name} TEMPLATE {template} {owner} {options} {strategy};");
        script += &self.mark_statement(false);
        if template.starts_with(name::DATABASE_PREFIX) {
            script += &statements::copy_settings(name, template);
        }

        let created = self.server.sql(script).await.with_kind(ErrorKind::Database);
        created
            .map_err(|it| it.with_headline(format!("cannot create a database on {}", psql.url)))?;
        Ok(gate)
    }

    /// Makes the calling test clean up this database. Returns the gate that is closed if that
    /// cleanup has to wait.
    fn end_with_test(&self, is_dumped: Arc<AtomicBool>) -> ConnectionGate {
        let gate = ConnectionGate::new(self.server.clone(), self.name.clone(), self.hold.watch());

        let gate_to_close = gate.clone();
        let gate_to_reopen = gate.clone();
        let last = self.clone();
        let cleanup = move |has_passed| {
            gate_to_reopen.reopen();
            last.end(has_passed, is_dumped.load(Ordering::Relaxed));
        };
        crate::at_result(move || gate_to_close.close(), cleanup);
        gate
    }

    /// Returns the statement that lets a later run reclaim the database on an existing server.
    fn mark_statement(&self, has_failed: bool) -> String {
        let Some(run) = self.server.run else {
            return String::new();
        };
        let mark = DatabaseMark {
            database: self.name.clone(),
            run,
            has_failed,
            creator: self.source.owner.as_ref().and(self.server.user_oid),
        };
        format!("COMMENT ON DATABASE {} IS '{}';", self.name, mark.comment())
    }

    fn end(self, has_passed: bool, is_dumped: bool) {
        let is_existing = self.server.psql.is_existing;
        let is_template = self
            .is_template
            .as_ref()
            .is_some_and(|it| it.load(Ordering::Relaxed));

        // The report of a test with a dump has this note.
        if !is_template && (has_passed || !is_dumped) {
            self.note_second_migration();
        }

        if !is_template && has_passed && self.source.is_empty {
            crate::block_on(self.note_effects_of_schema());
        }

        if is_template {
            // A template on the run's server ends with that server.
            if is_existing {
                self.drop_from_server();
            }
        } else if has_passed {
            self.drop_from_server();
        } else if is_existing {
            // Without this mark, any later run may drop the database.
            let _ = self
                .server
                .blocking_sql(&self.mark_statement(true), DROP_TIMEOUT);
        } else if is_dumped {
            self.drop_from_server();
        }
    }

    fn note_second_migration(&self) {
        if !self.source.lacks_versions {
            return;
        }
        let query =
            version_table::query_in_copy(&self.server.psql, &self.name, &self.source.template);
        if let Ok(table) = self.server.blocking_sql(&query, DROP_TIMEOUT)
            && !table.is_empty()
        {
            self.server.print_once(
                &version_table::repeated_migration_note(&table),
                DROP_TIMEOUT,
            );
        }
    }

    /// Call this before a tool or the user's code makes a schema in this database.
    pub(super) async fn snapshot_server(&self) -> Result<(), Error> {
        let snapshot = ServerSnapshot::take(&self.server).await?;
        self.server_before_schema.get_or_init(|| snapshot);
        Ok(())
    }

    /// Prints the notes about changes outside of this database, and about its policies.
    pub(super) async fn note_effects_of_schema(&self) {
        if let Some(before) = self.server_before_schema.get() {
            before.note_changes(&self.server).await;
        }
        let login = self.logins().of_test();
        if let Some(note) = policies::note_if_bypassed_on(&self.server, &login).await {
            self.server.note(note).await;
        }
    }

    /// Proof of ownership: this process has created the database, with 64 random bits in its name.
    fn drop_from_server(self) {
        let Self {
            server, name, hold, ..
        } = self;
        let script = format!(
            "{} DROP DATABASE IF EXISTS {name};",
            statements::forbid_connections(&name)
        );
        let dropped = hold
            .release()
            .and_then(|()| server.blocking_sql(&script, DROP_TIMEOUT));
        if let Err(error) = dropped
            && server.psql.is_existing
        {
            print_note(error.with_headline(format!(
                "the database `{name}` stays on {}",
                server.psql.url
            )));
        }
    }

    pub(super) fn logins(&self) -> DatabaseLogins {
        DatabaseLogins {
            superuser: self.server.psql.with_database(&self.name),
            admin_rights: self.server.rights,
            owner: self.source.owner.clone(),
        }
    }

    /// Returns a handle to the same database that logs in as the superuser, and not as the role of
    /// the option [`owner`](super::Postgres::owner). On an existing server, that is the user of
    /// `PEER_POSTGRES_URL`. If that user is no superuser and lacks `BYPASSRLS`, the URL's `options`
    /// have `row_security=off`, so a statement fails where a policy would hide rows.
    ///
    /// A policy hides rows from the owner. So use this handle to assert that a row does not exist:
    ///
    /// ```no_run
    /// # async fn test(db: peer::servers::Database) -> peer::Result {
    /// let count = db.as_superuser().sql("SELECT count(*) FROM notes").await?;
    /// assert_eq!(count, "0");
    /// # Ok(()) }
    /// ```
    #[must_use = "the original handle keeps its role"]
    pub fn as_superuser(&self) -> Self {
        let login = self.logins().seeing_all_rows();
        Self {
            url: login.url.to_string_with_password(),
            login,
            ..self.clone()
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
        &self.server.psql.url.host
    }

    /// Returns the port of the server.
    pub fn port(&self) -> u16 {
        self.server.psql.url.port()
    }

    /// Returns the user of [`url`](Self::url). That is the owner of the database, except after
    /// [`as_superuser`](Self::as_superuser).
    pub fn user(&self) -> &str {
        &self.login.url.user
    }

    /// Returns the password of that user. It is empty if neither `PEER_POSTGRES_URL` nor
    /// `PGPASSWORD` has one.
    pub fn password(&self) -> &str {
        &self.server.psql.url.password
    }

    /// Runs statements in a new session of `psql`, and returns their rows: one on each line, with
    /// `|` between the columns, and without a final line break. Each statement commits by itself,
    /// unless the text has a `BEGIN`.
    ///
    /// # Errors
    /// Fails if the server cannot be reached, at the first statement that fails, or after ten
    /// minutes.
    pub async fn sql(&self, text: impl AsRef<str>) -> Result<String, Error> {
        let result = self.login.sql(text.as_ref()).await;
        result.map_err(|error| self.explain(error))
    }

    fn explain(&self, error: Error) -> Error {
        if self.source.lacks_versions && version_table::is_missing_table_error(&error.to_string()) {
            return error.with_help(version_table::VERSION_TABLE_HELP);
        }
        match &self.source.owner {
            Some(owner) if owner != self.user() => {
                role_hints::explain_superuser_error(error, &self.logins(), owner)
            }
            _ => error,
        }
    }

    /// Turns the database into a template for others. This ends its connections, and forbids new
    /// ones.
    ///
    /// Call it in a [shared function](crate::shared), so that your own code prepares a schema once
    /// for each set of arguments. Without arguments,
    /// [`migrate_with`](super::Postgres::migrate_with) is shorter.
    ///
    /// ```test_harness,no_run
    /// use peer::servers::{Template, postgres};
    /// # async fn migrate(_: &str, _: u32) -> peer::Result { Ok(()) }
    ///
    /// #[peer::shared]
    /// async fn schema(version: u32) -> peer::Result<Template> {
    ///     let db = postgres().database().await?;
    ///     migrate(db.url(), version).await?;
    ///     Ok(db.into_template().await?)
    /// }
    ///
    /// #[tokio::test]
    /// async fn begins_without_orders() -> peer::Result {
    ///     let db = schema(7).await?.database().await?;
    ///     assert_eq!(db.sql("SELECT count(*) FROM orders").await?, "0");
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// Fails if a shared function has returned this database, or if the server cannot be reached.
    pub async fn into_template(self) -> Result<Template, Error> {
        self.note_effects_of_schema().await;
        self.close_as_template().await
    }

    pub(super) async fn close_as_template(self) -> Result<Template, Error> {
        let Some(is_template) = &self.is_template else {
            return Err(ErrorKind::InvalidInput.error(
                "other tests may use this database; call `into_template` in the shared function \
                 that creates it",
            ));
        };
        is_template.store(true, Ordering::Relaxed);

        // A migration may have replaced the mark.
        let script = self.mark_statement(false) + &statements::forbid_connections(&self.name);
        let closed = self.server.sql(script).await.with_kind(ErrorKind::Database);
        closed.map_err(|it| {
            it.with_headline(format!("cannot turn `{}` into a template", self.name))
        })?;
        Ok(Template {
            database: self,
            lacks_versions: false,
        })
    }
}

impl fmt::Debug for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Database({})", self.login.url)
    }
}

/// A prepared database that tests copy, from [`Database::into_template`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Template {
    database: Database,
    pub(super) lacks_versions: bool,
}

impl Template {
    /// Creates a copy for the calling test. The copy also has the template's
    /// `ALTER DATABASE .. SET`, and its `GRANT` and `REVOKE .. ON DATABASE`.
    ///
    /// # Errors
    /// Fails if the server cannot be reached, or cannot create the database.
    pub async fn database(&self) -> Result<Database, Error> {
        Database::create(&self.database.server, self.as_source()).await
    }

    pub(super) fn as_source(&self) -> DatabaseSource {
        DatabaseSource {
            template: self.database.name.clone(),
            owner: self.database.source.owner.clone(),
            lacks_versions: self.lacks_versions,
            ..DatabaseSource::empty()
        }
    }
}
