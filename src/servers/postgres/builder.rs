//! The options of PostgreSQL, and the steps from them to a database or a server.

use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;

use super::database::{Database, Template};
use super::initdb::{Data, initdb};
use super::installation::{find_postgres, find_psql};
use super::migration;
use super::process::{Config, objection};
use super::psql::Psql;
use super::server::Server;
use crate::StartOptions;
use crate::servers::error::Error;
use crate::servers::launch::Edits;
use crate::servers::settings::{Settings, refuse_for_existing};
use crate::servers::url::Url;
use crate::servers::versions::{Versions, major};

const URL: &str = "PEER_POSTGRES_URL";

/// The defaults of the run's server.
const SHARED: &[&str] = &[
    "fsync=off",
    "full_page_writes=off",
    "autovacuum=off",
    "max_connections=500",
];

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
/// the usual places of Debian, Fedora, Homebrew, Postgres.app and conda.
///
/// Under root, the server runs as the user `postgres`, or else as `nobody`. If that user cannot
/// reach the programs, the server runs in a user namespace instead, which needs `unshare`.
///
/// # The server
/// It listens only on loopback, and on its address in a test network. Its superuser `postgres` has
/// a random password. It uses UTF-8 and UTC, and sorts text by code point. `LANG`, `LC_*`, `PG*`
/// and `~/.psqlrc` have no effect. The crash of a backend ends the whole server, and so fails its
/// tests, unless you set `restart_after_crash`.
///
/// # An existing server
/// If `PEER_POSTGRES_URL` is set and not empty, [`database`](Self::database) uses that server, and
/// needs only `psql`. The URL's user needs `CREATEDB`. `version` is checked, and `setting` and
/// `files` are refused. To end the connections of other roles, the user needs `pg_signal_backend`;
/// otherwise a database with such a connection stays.
///
/// `PGHOST`, `PGPORT`, `PGUSER` and `PGPASSWORD` supply the parts that the URL lacks. Parameters
/// that libpq does not know, such as `schema`, stay in [`Database::url`], but do not apply to
/// migrations or to [`Database::sql`].
///
/// **Migrations run with all rights of the URL's user.** `CREATE`, `DROP` and `ALTER DATABASE` with
/// a literal name are refused; write `ALTER DATABASE :DBNAME`. That check does not see computed
/// statements or included files.
///
/// Otherwise, only the databases of this run are changed or dropped. Templates are dropped when the
/// run ends. The database of a failed or killed test stays. So do the roles that your migrations
/// create.
#[derive(Clone, Debug, Default)]
#[must_use = "nothing starts until you call `database` or `start`"]
pub struct Postgres {
    versions: Versions,
    migrations: Vec<PathBuf>,
    settings: Settings,
    files: Vec<PathBuf>,
    edits: Edits,
}

impl Postgres {
    /// Requires a major version, such as `15`, or a range, such as `15..`. Default: any.
    pub fn version(mut self, versions: impl Into<Versions>) -> Self {
        self.versions = versions.into();
        self
    }

    /// Adds an SQL file, or a directory of migrations. They run once in a test run, and each test
    /// gets a copy of the result. A relative path starts at the working directory, which cargo sets
    /// to the root of the package.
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
    /// Files without a number come last, by name. A directory without migrations is an error. So
    /// are numbered entries that are not SQL, SQL in deeper directories, Flyway's baselines and
    /// callbacks, and `\connect`.
    ///
    /// Each file runs in its own session of `psql`, so the output of `pg_dump` works. It runs in
    /// one transaction, unless it has a line such as `-- no-transaction` or its own `COMMIT`. If
    /// the server refuses the transaction, as for `CREATE INDEX CONCURRENTLY`, the file runs again
    /// without one. Sequences keep the steps of the first attempt.
    ///
    /// No table records the migrations. If your service checks such a table when it starts, run
    /// your own tool, and call [`Database::into_template`]. Roles belong to the whole server, so
    /// two sets of migrations cannot create the same one.
    pub fn migrations(mut self, path: impl Into<PathBuf>) -> Self {
        self.migrations.push(path.into());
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
    /// A `pg_hba.conf` must admit `postgres` over TCP without TLS, by the method `trust` or `md5`.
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
        self.edits.0.push(Arc::new(edit));
        self
    }

    /// Creates a fresh database for the calling test, on the run's server.
    ///
    /// All tests of a run with the same installation, settings and files share one server. By
    /// default, it takes 500 connections, never syncs and has no autovacuum.
    ///
    /// # Errors
    /// Fails if an option is refused, the programs are missing, the server does not start, or a
    /// migration fails.
    pub async fn database(self) -> Result<Database, Error> {
        if !self.edits.0.is_empty() {
            return Err(Error::new(
                "`options` cannot apply to a shared server; call `start()` instead of `database()`",
            ));
        }
        let migrations = resolve("migrations", &self.migrations)?;
        let server = if existing_url()?.is_some() {
            let options = [
                ("setting", !self.settings.all().is_empty()),
                ("files", !self.files.is_empty()),
            ];
            refuse_for_existing(URL, &options)?;
            let server = existing_server().await?;
            self.versions.check(URL, server.version)?;
            server
        } else {
            postgres_server(self.config().await?).await?
        };
        if migrations.is_empty() {
            return Database::create(&server, None).await;
        }
        template(server, migrations).await?.database().await
    }

    /// Starts a server for the calling test alone, even if `PEER_POSTGRES_URL` is set. Its database
    /// `postgres` has the migrations.
    ///
    /// The server joins the test's `network`, and follows its [`disks` and
    /// `clocks`](crate::test_options). It syncs as in production, unless a setting says otherwise.
    /// Its initial files and the migrations survive every power loss.
    ///
    /// # Errors
    /// The same as for [`database`](Self::database).
    pub async fn start(self) -> Result<Server, Error> {
        let migrations = resolve("migrations", &self.migrations)?;
        let config = self.config().await?;
        let data = if migrations.is_empty() {
            initdb(config.installation.clone()).await?
        } else {
            migrated_data(config.clone(), migrations).await?
        };
        let (peer, psql) = config.start(&data, &[], &self.edits).await?;
        Ok(Server::new(peer, psql))
    }

    async fn config(&self) -> Result<Config, Error> {
        self.settings.check(objection)?;
        // A link keeps its own name in the data directory.
        let names = self
            .files
            .iter()
            .map(|file| PathBuf::from(file.file_name().unwrap_or_default()));
        let files = names.zip(resolve("files", &self.files)?).collect();
        Ok(Config {
            installation: find_postgres(self.versions).await?,
            settings: self.settings.clone(),
            files,
        })
    }
}

/// Gives each path the one spelling that is the same for the tests of all packages.
fn resolve(option: &str, paths: &[PathBuf]) -> Result<Vec<PathBuf>, Error> {
    let resolve = |path: &PathBuf| {
        let shown = std::path::absolute(path).unwrap_or_default();
        path.canonicalize()
            .map_err(|error| Error::file(&format!("read the `{option}` at"), &shown, &error))
    };
    paths.iter().map(resolve).collect()
}

fn existing_url() -> Result<Option<Url>, Error> {
    Url::of_variable(
        URL,
        &["postgres", "postgresql"],
        std::env::var("PGPORT")
            .unwrap_or_default()
            .parse()
            .unwrap_or(5432),
    )
}

#[crate::shared(timetrap = "10m", crate = "crate")]
async fn existing_server() -> Result<Psql, Error> {
    let url =
        existing_url()?.ok_or_else(|| Error::new(format!("set `{URL}` before the run begins")))?;
    let mut url = if url.database.is_empty() {
        url.with_database("postgres")
    } else {
        url
    };
    let fill = |part: &mut String, variable: &str| {
        if part.is_empty() {
            *part = std::env::var(variable).unwrap_or_default();
        }
    };
    fill(&mut url.host, "PGHOST");
    fill(&mut url.user, "PGUSER");
    fill(&mut url.password, "PGPASSWORD");
    let mut server = Psql {
        program: find_psql()?,
        url,
        version: 0,
        is_existing: true,
    };
    let answer = server
        .sql("SHOW server_version; SELECT :'HOST'; SELECT :'USER'")
        .await;
    let answer = answer.map_err(|error| {
        error.below(format!("cannot use the server of `{URL}`, {}", server.url))
    })?;
    server.version = major(&answer).unwrap_or_default();
    // Other clients may have other defaults than `psql`.
    if let [_, host, user] = Vec::from_iter(answer.lines())[..] {
        (server.url.host, server.url.user) = (host.to_owned(), user.to_owned());
    }
    Ok(server)
}

#[crate::shared(timetrap = "10m", crate = "crate")]
async fn postgres_server(config: Config) -> Result<Psql, Error> {
    let data = initdb(config.installation.clone()).await?;
    Ok(config.start(&data, SHARED, &Edits::default()).await?.1)
}

#[crate::shared(timetrap = "10m", crate = "crate")]
async fn template(server: Psql, migrations: Vec<PathBuf>) -> Result<Template, Error> {
    let database = Database::create(&server, None).await?;
    database.never_keep()?;
    migration::apply(&database.psql(), &migrations).await?;
    database.into_template().await
}

/// Returns the directory of a server that has run the migrations, and has stopped.
#[crate::shared(timetrap = "10m", crate = "crate")]
async fn migrated_data(config: Config, migrations: Vec<PathBuf>) -> Result<Data, Error> {
    let empty = initdb(config.installation.clone()).await?;
    let (peer, psql) = config
        .start(&empty, &["fsync=off"], &Edits::default())
        .await?;
    migration::apply(&psql, &migrations).await?;
    peer.stop().await?;
    Ok(Data {
        path: peer.priv_dir()?.join("data"),
        ..empty
    })
}
