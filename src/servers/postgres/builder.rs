//! The options of PostgreSQL.

use std::fmt::Display;
use std::path::PathBuf;

use super::database::Database;
use super::installation::find_postgres;
use super::locale::DatabaseLocale;
use super::process::{ServerConfig, postgres_server, reason_to_refuse_setting};
use super::server::Server;
use super::step_list::{StepList, resolve_paths};
use super::steps::{SetupStep, StepAction};
use super::tool::MigrationTool;
use super::{existing, own_server, owner, templates};
use crate::StartOptions;
use crate::servers::error::{Error, ErrorKind, WithKind};
use crate::servers::launch::OptionEdits;
use crate::servers::settings::{ServerSettings, refuse_for_existing};
use crate::servers::versions::Versions;

/// Begins to describe a PostgreSQL [database](Postgres::database) or [server](Postgres::start).
pub fn postgres() -> Postgres {
    Postgres::default()
}

/// The options of a PostgreSQL database or server, from [`postgres`]. Supports PostgreSQL 12 and
/// later.
///
/// # The programs
/// `PEER_POSTGRES_BIN` names the directory with `postgres`, `initdb` and `psql`. Without it, the
/// first installation with the right [`version`](Self::version) is used: from `PATH`, and then from
/// the usual places of Debian, Fedora, Homebrew, Postgres.app and conda. Only the programs of
/// Debian and conda have been tested.
///
/// The shim of a version manager, such as asdf or mise, selects its version in the directory of the
/// package. `peer` asks the shim of `pg_config` or of `initdb` for the real programs. If neither
/// answers, it takes the next installation, and a line on standard error says so.
///
/// Under root, the server runs as the user `postgres`, or else as `nobody`. If that user cannot
/// reach the programs, the server runs in a user namespace instead, which needs `unshare`.
///
/// # The server
/// It listens only on loopback, and on its address in a test network. Its superuser `postgres` has
/// a new random password in each run. It uses UTF-8 and UTC, and sorts text by code point unless
/// you set a [`locale`](Self::locale). `LANG`, `LC_*`, `PG*` and `~/.psqlrc` have no effect. The
/// crash of a backend ends the whole server, and so fails its tests, unless you set
/// `restart_after_crash`.
///
/// Tests and migrations log in as that superuser, unless you set an [`owner`](Self::owner). Roles
/// belong to the whole server, so a migration's `ALTER ROLE` also applies to the tests with other
/// migrations. A line on standard error names such a change of a role's settings, attributes or
/// memberships, but not a new role or the memberships of a superuser. With [`start`](Self::start),
/// it reaches no other test.
///
/// # The cache
/// The result of `initdb` is kept in `peer-initdb`, below `XDG_CACHE_HOME` or `~/.cache`: about
/// 25 MB for each installation and locale. It never contains migrations. Each run verifies its
/// checksums, and rebuilds it after damage or an upgrade. A new entry removes the intact entries
/// that have been unused for a week, and nothing else. You can delete the directory between runs.
/// If it cannot be created, or other
/// users can write to it, each run calls `initdb`.
///
/// # An existing server
/// If `PEER_POSTGRES_URL` is set and not empty, [`database`](Self::database) uses that server, and
/// needs only `psql`. The URL's user needs `CREATEDB`. `version` is checked, and `setting` and
/// `files` are refused. To end the connections of other roles, the user needs `pg_signal_backend`;
/// otherwise a database with such a connection stays. A run keeps two to five connections open.
///
/// `peer` sees neither the log nor the processes of that server. So reports lack its messages, and
/// its crash fails only the tests that notice it themselves.
///
/// The URL means what it means to `psql`, with all of libpq's variables and files. The exceptions
/// are that the database defaults to `postgres`, that the client encoding is always UTF-8, and that
/// the password in a service file overrides that of the URL.
///
/// [`Database::url`] has the resulting host, port and user, the password from the URL or
/// `PGPASSWORD`, and the URL's own parameters. So put `sslmode` into the URL if your client ignores
/// `PGSSLMODE`. Parameters that libpq does not know, such as `schema`, do not apply to SQL files or
/// to [`Database::sql`].
///
/// Databases begin as copies of `template1`. They are copies of `template0` if they have a
/// `locale`, or if `template1` has a client when the run begins.
///
/// **Migrations run with all rights of the URL's user**, and the roles that they create stay. In
/// SQL files, `CREATE`, `DROP` and `ALTER DATABASE` with a literal name are refused; write
/// `ALTER DATABASE :DBNAME`. That check does not see computed statements or included files.
///
/// | a database of | is dropped |
/// |---|---|
/// | a test that has passed | at once; that of a plain test [may wait](crate::at_result) for the result of its executable, and stays like that of a failed test if any test has failed |
/// | the run, such as a template | when the run ends |
/// | a test that has failed | by the next run of the same machine, user and target directory, or by any run after a week |
/// | a killed test or run | by the next run |
///
/// A later run drops only the databases that its own user has created, and that still have the name
/// and the comment that `peer` gave them. So rename a database to keep it. It spares all databases
/// of a run while one of them has a client, or while that run holds its advisory lock. A run that
/// cannot reach the server for more than a second may therefore lose its databases to a run that
/// can.
#[derive(Clone, Debug, Default)]
#[must_use = "nothing starts until you call `database` or `start`"]
pub struct Postgres {
    versions: Versions,
    steps: StepList,
    owner: Option<String>,
    locale: Option<String>,
    settings: ServerSettings,
    files: Vec<PathBuf>,
    edits: OptionEdits,
}

impl Postgres {
    /// Requires a major version, such as `15`, or a range, such as `15..`. Default: any.
    pub fn version(mut self, versions: impl Into<Versions>) -> Self {
        self.versions = versions.into();
        self
    }

    /// Runs your own migration tool, once in a test run. Each test gets a copy of the result,
    /// including the tool's table of versions.
    ///
    /// ```no_run
    /// use std::process::Command;
    ///
    /// use peer::servers::postgres;
    ///
    /// async fn migrate(url: &str) -> peer::Result {
    ///     // for example: sqlx::migrate!().run(&PgPool::connect(url).await?).await?;
    ///     Ok(())
    /// }
    ///
    /// # async fn test() -> peer::Result {
    /// let db = postgres().migrate_with(migrate).database().await?;
    ///
    /// let closure = async |url: &str| -> peer::Result { migrate(url).await };
    /// let db = postgres().migrate_with(closure).database().await?;
    ///
    /// let mut sqlx = Command::new("sqlx");
    /// sqlx.args(["migrate", "run"]);
    /// let server = postgres().migrate_with(sqlx).start().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// A [function](MigrationTool) gets the URL. It runs on a thread of the first test that needs
    /// it, and an async one gets its own tokio runtime. A command runs as in
    /// [`peer::run`](crate::run), with `DATABASE_URL`, `PGHOST`, `PGPORT`, `PGUSER`, `PGPASSWORD`
    /// and `PGDATABASE`. These replace its own values. The URL's parameters become variables such
    /// as `PGSSLMODE`, but a service applies only through `DATABASE_URL`. If the command needs the
    /// URL as an argument, call `peer::run` in a function.
    ///
    /// Several calls, and those of [`migrations`](Self::migrations), apply in their order. Together
    /// they may take ten minutes, which do not count for the `timetrap` of a test. A
    /// [failure](MigrationTool) fails all tests that need them. If the first test is killed,
    /// another begins again on a new database. The run's server logs nothing about a template, so
    /// return the tool's error. After 10 s, which `PEER_TIMETRAP_FACTOR` multiplies, a note says
    /// where the tool waits.
    ///
    /// All copies have the same results of `now()` and `random()`. So a row that a migration has
    /// stamped with the time is older in each later test.
    ///
    /// # Which tests share the result
    /// | the tool | runs once for |
    /// |---|---|
    /// | a function of a library, or at the top level of a module file such as `tests/common/mod.rs` | all test files of a package |
    /// | a command | all test files of a package, with equal arguments, variables and directory |
    /// | any other function, or a closure that captures nothing | each test file |
    /// | a closure that captures values, or a function pointer | each database, within the test's time |
    ///
    /// So a function must do the same whichever test calls it, and not depend on a static or a
    /// variable that tests change. To share a result for each value, see
    /// [`Database::into_template`].
    ///
    /// The tool runs again for other settings, files or locales, for [`start`](Self::start), and
    /// for a library's unit tests. A module counts as a part of each test file if it refers to that
    /// file through `crate::` or `super::`, is behind `#[path]`, or runs from a nextest archive.
    /// Roles belong to the whole server, so a second run there finds those of the first.
    pub fn migrate_with<Form>(mut self, tool: impl MigrationTool<Form>) -> Self {
        self.steps.push(StepAction::Tool(tool.into_tool()));
        self
    }

    /// Adds a plain SQL file, or a directory of them. They run once in a test run, and each test
    /// gets a copy of the result. A relative path starts at the working directory, which cargo sets
    /// to the root of the package.
    ///
    /// The call keeps its place among the other calls of this method and of
    /// [`migrate_with`](Self::migrate_with). So to test a data migration, load the old rows with
    /// it, between the earlier migrations and the one under test.
    ///
    /// If a tool applies these files in production, use [`migrate_with`](Self::migrate_with). This
    /// method fills no table of versions, and has the following rules for every directory.
    ///
    /// | layout | applied, by number | left out |
    /// |---|---|---|
    /// | sqlx | `1_name.sql`, `1_name.up.sql` | `1_name.down.sql` |
    /// | diesel, Prisma | `1_name/up.sql`, `1_name/migration.sql` | the rest of that directory |
    /// | refinery, Flyway | `V1__name.sql`, `V1.1__name.sql` | `U1__name.sql` beside a `V1` |
    /// | dbmate, goose, sql-migrate, node-pg-migrate | `1_name.sql` | its down section |
    /// | Postgrator, yoyo | `1.do.name.sql`, `1.name.sql` | `1.undo.name.sql`, `1.name.rollback.sql` |
    /// | pairs | `1_name.sql`, `1_name_up.sql` | `1_name_down.sql` or `1_name-down.sql` beside it |
    ///
    /// Names that begin with a date are ordered by it, with or without a time of day. Only files
    /// whose dates have no hyphens keep the order of their numbers, as in sqlx. Equal numbers are
    /// ordered by name, and files without a number come last. A directory without migrations is an
    /// error. So are numbered entries that are not SQL, SQL in deeper directories, Flyway's
    /// baselines and callbacks, and `\connect`.
    ///
    /// A down section begins at tern's divider, and at a down marker that follows its up section.
    /// Without that section, `-- Down migration:` is a comment if it introduces an explanation in
    /// the header, or SQL that is commented out. Otherwise it is a marker, too.
    ///
    /// Each file runs as in a new session of `psql`, so the output of `pg_dump` works. It runs in
    /// one transaction, unless it has a line such as `-- no-transaction` or its own `COMMIT`, or
    /// diesel's `metadata.toml` says otherwise. If the server refuses the transaction, as for
    /// `CREATE INDEX CONCURRENTLY`, the file runs again without one. Sequences keep the steps of
    /// the first attempt. Roles belong to the whole server, so two sets of migrations cannot create
    /// the same one.
    ///
    /// Where a tool may do something else, a line on standard error says so. It fails no test, not
    /// even a strict one. Such cases are a second attempt, equal versions, a stray file, a lone
    /// down marker that hides SQL, a `search_path` or a `SET ROLE` that the next file lacks, and a
    /// table of versions that appears during a test. With [`start`](Self::start), only a failed
    /// test is checked for that table.
    ///
    /// **A file can still pass here without such a line, and fail in its tool.** An example is a
    /// file with `-- no-transaction` that adds a value to an enum and then uses it. sqlx sends that
    /// file as one query, which the server refuses.
    pub fn migrations(mut self, path: impl Into<PathBuf>) -> Self {
        self.steps.push(StepAction::Migrations(vec![path.into()]));
        self
    }

    /// Adds SQL files with test data, as in `fixtures(["tests/users.sql"])`. They run in their
    /// order on a copy of the migrated database, so another list does not repeat the migrations.
    ///
    /// They run after all migrations, wherever this call is written. Between two migration steps,
    /// it gives a [warning](crate::Warning::Setup); load such rows with
    /// [`migrations`](Self::migrations).
    ///
    /// Each list runs once in a test run, and keeps a template until that run ends. Its tests thus
    /// get the same results of `now()` and `random()`. Paths, directories and transactions follow
    /// the rules of [`migrations`](Self::migrations), but a file has no down section.
    pub fn fixtures<I: IntoIterator<Item: Into<PathBuf>>>(mut self, files: I) -> Self {
        let paths = files.into_iter().map(Into::into).collect();
        self.steps.push(StepAction::FixtureFiles(paths));
        self
    }

    /// Gives the database to an ordinary role with this name. The test and all steps log in as that
    /// role, so grants and row level security apply as in production. Default: the superuser
    /// `postgres`, to whom neither applies.
    ///
    /// ```no_run
    /// # use peer::servers::postgres;
    /// # async fn migrate(url: &str) -> peer::Result { Ok(()) }
    /// # async fn test() -> peer::Result {
    /// let db = postgres().owner("app").migrate_with(migrate).database().await?;
    /// assert_eq!(db.sql("SELECT current_user").await?, "app");
    /// # Ok(()) }
    /// ```
    ///
    /// The role exists before the first step, so a migration can name it, but may create it only
    /// if it is missing. It has the superuser's password, which a migration must not change, and
    /// may create neither roles nor databases. For a step that needs more, see
    /// [`as_superuser`](Self::as_superuser).
    ///
    /// The policies of a table apply to its owner only after `FORCE ROW LEVEL SECURITY`. With or
    /// without this option, a line on standard error names the tables whose policies do not apply
    /// to the test. `peer` looks for them after the steps. If there are no steps, it looks when a
    /// test with a [`database`](Self::database) has passed. The line fails no test. `peer` does not
    /// notice a view or a `SECURITY DEFINER` function that bypasses a policy.
    ///
    /// # On an existing server
    /// If the role is missing, the user of `PEER_POSTGRES_URL` creates it, and so needs
    /// `CREATEROLE`. The statement has the URL's password, which a server with `log_statement`
    /// logs. The next run that ends while no other is running drops that role, unless it still owns
    /// an object or has a privilege on one.
    ///
    /// Any other role is neither changed nor dropped. It must accept the URL's password, and the
    /// URL's user must inherit its rights, as a superuser or the role itself does. A role that is a
    /// superuser or has `BYPASSRLS` is refused.
    pub fn owner(mut self, role: impl Into<String>) -> Self {
        self.owner = Some(role.into());
        self
    }

    /// Runs the preceding call of [`migrate_with`](Self::migrate_with),
    /// [`migrations`](Self::migrations) or [`fixtures`](Self::fixtures) as the superuser, and not
    /// as the [`owner`](Self::owner). On an existing server, that is the user of
    /// `PEER_POSTGRES_URL`. Without `owner`, it changes nothing.
    ///
    /// ```no_run
    /// # use peer::servers::postgres;
    /// # async fn migrate(url: &str) -> peer::Result { Ok(()) }
    /// # async fn test() -> peer::Result {
    /// let db = postgres()
    ///     .owner("app")
    ///     .migrations("tests/extensions.sql")
    ///     .as_superuser()
    ///     .migrate_with(migrate)
    ///     .database()
    ///     .await?;
    /// # Ok(()) }
    /// ```
    ///
    /// The superuser owns what the step creates, so the test has only the rights that the step
    /// grants to its role.
    pub fn as_superuser(mut self) -> Self {
        self.steps.run_last_as_superuser();
        self
    }

    /// Sets how text is sorted, and how its case is changed. With `en-US`, `apple` comes before
    /// `Zoe`. Default: by code point, or as an existing server does it.
    ///
    /// A language tag such as `en-US` uses ICU. It needs PostgreSQL 15, but no installed locale. A
    /// name such as `en_US.UTF-8` or `C` uses the C library, and must be in the server's
    /// `locale -a`. The two sort punctuation differently, so choose the one that production has.
    pub fn locale(mut self, name: impl Into<String>) -> Self {
        self.locale = Some(name.into());
        self
    }

    /// Sets a parameter of the server, as in `setting("wal_level", "logical")`. The value needs no
    /// quotes.
    ///
    /// Settings that move the server's directory, its log or its addresses are refused. `port`
    /// works, but two runs then collide. `unix_socket_directories` can only be `.`, the data
    /// directory.
    pub fn setting(mut self, name: &str, value: impl Display) -> Self {
        self.settings
            .set(&name.replace('-', "_"), value.to_string());
        self
    }

    /// Adds files to the server's data directory, such as `pg_hba.conf`, `server.crt` and
    /// `server.key`. They keep their names, belong to the server's user, and have the mode 600.
    ///
    /// A `pg_hba.conf` must admit `postgres`, and an [`owner`](Self::owner), over TCP without TLS,
    /// by the method `trust` or `md5`.
    pub fn files<I: IntoIterator<Item: Into<PathBuf>>>(mut self, files: I) -> Self {
        self.files.extend(files.into_iter().map(Into::into));
        self
    }

    /// Changes the start options of the peer from [`start`](Self::start), as in
    /// `options(|it| it.disk(true))`. [`database`](Self::database) refuses this option.
    ///
    /// Use `arg` and `env_var`, since `args`, `env` and `files` would replace what the server
    /// needs. The server must stay on this machine, and at the address that the test's network
    /// gives it.
    pub fn options(
        mut self,
        edit: impl Fn(StartOptions) -> StartOptions + Send + Sync + 'static,
    ) -> Self {
        self.edits.push(edit);
        self
    }

    /// Creates a fresh database for the calling test, on the run's server.
    ///
    /// All tests of a run with the same installation, locale, settings and files share one server.
    /// By default, it takes 500 connections, never syncs and has no autovacuum.
    ///
    /// # Errors
    /// Fails if an option is refused, the programs are missing, the server does not start, or a
    /// migration fails.
    pub async fn database(self) -> Result<Database, Error> {
        if !self.edits.is_empty() {
            return Err(ErrorKind::InvalidInput.error(
                "`options` cannot apply to a shared server; call `start()` instead of `database()`",
            ));
        }
        let steps = self.steps()?;
        if existing::configured_url()?.is_none() {
            let config = self.config().await?;
            let server = postgres_server(config).await.with_kind(ErrorKind::Start)?;
            return templates::create_test_database(
                server,
                DatabaseLocale::Default,
                self.owner,
                steps,
            )
            .await;
        }

        let options = [
            ("setting", !self.settings.all().is_empty()),
            ("files", !self.files.is_empty()),
        ];
        refuse_for_existing(existing::URL_VARIABLE, &options)?;
        let server = existing::connect_to_server().await?;
        let version = server.psql.version;
        self.versions.check(existing::URL_VARIABLE, version)?;
        let locale = DatabaseLocale::parse(self.locale.as_deref(), version)?;
        templates::create_test_database(server, locale, self.owner, steps).await
    }

    /// Starts a server for the calling test alone, even if `PEER_POSTGRES_URL` is set. Its database
    /// `postgres` has the migrations.
    ///
    /// The server joins the test's `network`, and follows its [`disks` and
    /// `clocks`](crate::test_options). It syncs as in production, unless a setting says otherwise.
    /// Its initial files and the migrations survive every power loss.
    ///
    /// A failed test gets a [dump](Database#after-a-failure) if the server is still running, and is
    /// in no test network. In a process with several tests, a plain test must panic or return
    /// `peer::Result` for that.
    ///
    /// # Errors
    /// The same as for [`database`](Self::database).
    pub async fn start(self) -> Result<Server, Error> {
        let steps = self.steps()?;
        let config = self.config().await?;
        own_server::start_server(config, self.owner, steps, &self.edits).await
    }

    fn steps(&self) -> Result<Vec<SetupStep>, Error> {
        if let Some(role) = &self.owner {
            owner::check_name(role)?;
        }
        self.steps.resolve()
    }

    async fn config(&self) -> Result<ServerConfig, Error> {
        self.settings.check(reason_to_refuse_setting)?;
        // A link keeps its own name in the data directory.
        let names = self
            .files
            .iter()
            .map(|file| PathBuf::from(file.file_name().unwrap_or_default()));
        let files = names.zip(resolve_paths("files", &self.files)?).collect();

        let installation = find_postgres(self.versions).await?;
        Ok(ServerConfig {
            locale: DatabaseLocale::parse(self.locale.as_deref(), installation.version)?,
            installation,
            settings: self.settings.clone(),
            files,
        })
    }
}
