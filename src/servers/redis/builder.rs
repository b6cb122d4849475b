//! The options of Redis, and the steps from them to a database or a server.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::Write;
use std::net::Ipv4Addr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use super::existing::{ExistingServer, URL_VARIABLE};
use super::handles::{RedisDatabase, RedisServer};
use super::test_lease::lease_for_test;
use crate::servers::error::{Error, ErrorKind, WithKind};
use crate::servers::hold::HandleCount;
use crate::servers::launch::{OptionEdits, launch_server};
use crate::servers::programs::{ProgramWithArgs, ServerProduct, package_directory};
use crate::servers::settings::{ServerSettings, refuse_for_existing};
use crate::servers::url::DatabaseUrl;
use crate::servers::versions::Versions;
use crate::{Peer, Ready, StartOptions};

const REDIS_PRODUCT: ServerProduct = ServerProduct {
    name: "Redis or Valkey",
    bin_variable: "PEER_REDIS_BIN",
    places: &[
        "/opt/homebrew/opt/redis*/bin",
        "/usr/local/opt/redis*/bin",
        "/home/linuxbrew/.linuxbrew/opt/redis*/bin",
    ],
    resolve_shim,
};

/// Begins to describe a Redis or Valkey [database](Redis::database) or [server](Redis::start).
///
/// ```no_run
/// # async fn test() -> peer::Result {
/// let cache = peer::servers::redis().database().await?;
/// // or your own client, with `cache.url()`
/// assert_eq!(cache.command(["INCR", "visits"]).await?, "1");
/// # Ok(()) }
/// ```
pub fn redis() -> Redis {
    Redis::default()
}

/// The options of a Redis or Valkey database or server, from [`redis`].
///
/// `PEER_REDIS_BIN` names the directory with `redis-server` or `valkey-server`. Without it, they
/// are searched in `PATH`, and in the usual places of Linux, Homebrew and conda. Only the programs
/// of Debian and conda have been tested.
///
/// The bundle of a failed test has no dump of the keys.
///
/// # Who can reach it
/// The server listens on 127.0.0.1, and on its address in the test's network. By default, it has no
/// password, so every user and process of this machine can read its keys and run any command. Set
/// `requirepass` to keep them out. `url()` then begins with `redis://:PASSWORD@`, and `command`
/// logs in. `redis-cli -u` takes that for a user with an empty name, so run
/// `redis-cli -p PORT -a PASSWORD` instead.
///
/// ```no_run
/// # async fn test() -> peer::Result {
/// let password = std::env::var("REDIS_PASSWORD")?;
/// let redis = peer::servers::redis().setting("requirepass", password);
/// let cache = redis.database().await?; // or `start()`
/// # Ok(()) }
/// ```
///
/// # An existing server
/// If `PEER_REDIS_URL` is set and not empty, [`database`](Self::database) leases a numbered
/// database there. It takes only a database that has no keys, no clients and no lease. It begins at
/// the highest number, and never takes database 0 or that of the URL.
///
/// While a test has database N, it subscribes to the channel `peer:lease:N`, and the key of that
/// name in database 0 names its process. The process also locks an empty file `peer-redis-*.lock`
/// in the temporary directory. That file stays there afterwards.
///
/// Channels, scripts and `FLUSHALL` are not isolated there. `version` is checked. `setting`,
/// `options`, TLS and clusters are refused. `peer` sees neither the log nor the process of that
/// server, so its crash fails only the tests that notice it themselves.
///
/// ## What is flushed
/// A test flushes its database when it ends, also after a failure. Its proof of ownership is that
/// the database was empty when the lease began, and that the lease has held without a break. These
/// events break it:
///
/// - The subscription ends, as with `CLIENT KILL` or a restart of the server.
/// - The key `peer:lease:N` changes, or is removed by anything but `FLUSHALL`.
/// - Any client runs `SWAPDB`.
///
/// The test then keeps its database, but the keys stay after its end. A note in its output says so,
/// with the `redis-cli` command that frees the database. The keys of a killed test stay, too, and
/// so do those of a database whose handle outlives its test. No later run removes them, because
/// Redis cannot tell who has written a key. The command is a script, and answers `in use` instead
/// of flushing while a test has the subscription.
///
/// If such a database is empty, it is free once its test has ended. For a killed test, only the
/// lock file proves that. So the database needs the command even if it is empty, if the test was
/// killed on another machine, in another container or with another `TMPDIR`, or if the temporary
/// directory has been cleared since.
///
/// ## If no database is free
/// A test waits for up to ten minutes if another test holds a database, or if an empty one has
/// clients. That wait counts against the test's own time limit. The test says that it waits at once,
/// and again after 10 s. Nextest shows only the later notes while the test runs.
///
/// If no database can become free, the test fails at once. The error says why each
/// database is unavailable, and has the command that frees one. It never offers a database whose
/// test still holds the lock file. While the server is at its `maxmemory`, no database is free.
///
/// Tests that each hold one database and ask for a second one can take all databases, and then wait
/// for each other until a time limit ends them. Give the server enough `databases` for all of them.
///
/// ## Permissions
/// The user of the URL needs the channels `peer:lease:*`, and the commands `PING`, `SELECT`,
/// `DBSIZE`, `INFO`, `CLIENT LIST`, `SUBSCRIBE`, `UNSUBSCRIBE`, `PUBSUB NUMSUB` and `FLUSHDB`.
///
/// For the keys `peer:lease:*`, it also needs `EVAL`, `GET`, `SET`, `APPEND` and `DEL`. If those
/// keys, `EVAL` or `GET` are forbidden, the lease is weaker, because it has only the subscription
/// and the lock file:
///
/// - If a test has lost its connections while its database is empty, a run that cannot see its lock
///   file can take that database, and flush the keys of both tests.
/// - The test does not notice a `SWAPDB` between its last check and its flush.
///
/// The command that frees a database always needs `EVAL`.
///
/// ## What a test cannot know
/// - Another application's database looks free while it is empty and has no client. Any key that
///   arrives there during a lease is flushed with those of the test. So prefer a server that only
///   tests use.
/// - A restart without `appendfsync always` can remove the keys of the leases. A test renews its
///   key within 0.1 s, or when it resumes from a pause. Until then, a run that cannot see its lock
///   file can take the same database. Neither test flushes it afterwards, but the second one does
///   if it ends before the renewal.
/// - Earlier releases of `peer` respect only the subscription, the keys and the clients of a
///   database. They take an empty one whose test is paused and has lost its connections.
#[derive(Clone, Debug, Default)]
#[must_use = "nothing starts until you call `database` or `start`"]
pub struct Redis {
    versions: Versions,
    settings: ServerSettings,
    edits: OptionEdits,
}

impl Redis {
    /// Requires a major version, such as `7`, or a range, such as `7..`. Valkey counts with its own
    /// number. Default: any.
    pub fn version(mut self, versions: impl Into<Versions>) -> Self {
        self.versions = versions.into();
        self
    }

    /// Adds a line to the server's `redis.conf`, as in `setting("maxmemory", "10mb")`. The lines
    /// have the order of the calls, so a directive such as `rename-command` can repeat. The value
    /// of `requirepass` needs no quotes.
    ///
    /// Settings that move the server's directory, its log or its addresses are refused. `port` and
    /// `requirepass` also change the URL.
    ///
    /// Give `include` an absolute path. The shim of a version manager starts in the directory of
    /// the package, so Redis would look for a relative one there.
    pub fn setting(mut self, name: &str, value: impl Display) -> Self {
        self.settings.push(name, value.to_string());
        self
    }

    /// Changes the start options of the server, as
    /// [`Postgres::options`](crate::servers::Postgres::options) does.
    pub fn options(
        mut self,
        edit: impl Fn(StartOptions) -> StartOptions + Send + Sync + 'static,
    ) -> Self {
        self.edits.push(edit);
        self
    }

    /// Gives the calling test an empty database. Without `PEER_REDIS_URL`, that is a whole server,
    /// which saves nothing.
    ///
    /// # Errors
    /// Fails if an option is refused, the program is missing, the server does not start, or an
    /// existing server has no free database.
    pub async fn database(self) -> Result<RedisDatabase, Error> {
        let Some(server) = DatabaseUrl::of_variable(URL_VARIABLE, &["redis", "valkey"])? else {
            let (peer, url) = self.launch(StartOptions::new(), "").await?;
            return Ok(RedisDatabase::new(url, HandleCount::default(), Some(peer)));
        };
        let options = [
            ("setting", !self.settings.all().is_empty()),
            ("options", !self.edits.is_empty()),
        ];
        refuse_for_existing(URL_VARIABLE, &options)?;
        let server = ExistingServer::examine(server, self.versions).await?;
        lease_for_test(server).await
    }

    /// Starts a server for the calling test alone, even if `PEER_REDIS_URL` is set.
    ///
    /// The server joins the test's `network`, and follows its [`disks` and
    /// `clocks`](crate::test_options). By default, it has `appendonly yes` and
    /// `appendfsync always`, so its keys survive a kill and a power loss.
    ///
    /// # Errors
    /// Fails if a setting is refused, the program is missing, or the server does not start.
    pub async fn start(self) -> Result<RedisServer, Error> {
        let defaults = "appendonly yes\nappendfsync always\n";
        let (peer, url) = self.launch(crate::test_options(), defaults).await?;
        Ok(RedisServer::new(peer, url))
    }

    async fn launch(
        mut self,
        base: StartOptions,
        defaults: &str,
    ) -> Result<(Peer, DatabaseUrl), Error> {
        self.settings.check(reason_to_refuse_setting)?;
        let program = find_redis(package_directory(), self.versions)
            .await
            .with_kind(ErrorKind::NotInstalled)?;
        let port = self.settings.take_port()?;
        let password = self.settings.take("requirepass").unwrap_or_default();

        let mut text = format!("port {port}\nsave \"\"\nprotected-mode no\n{defaults}");
        if !password.is_empty() {
            text += &format!("requirepass \"{}\"\n", password.as_bytes().escape_ascii());
        }
        for (name, value) in self.settings.all() {
            text += &format!("{name} {}\n", if value.is_empty() { "\"\"" } else { value });
        }
        let files = vec![write_configuration(&text)?];

        let options = |ip: Option<Ipv4Addr>| {
            let command = (&program.path, &program.args);
            let mut options = base.clone().program(command).files(&files).args([
                "redis.conf",
                "--bind",
                "127.0.0.1",
            ]);
            if let Some(ip) = ip {
                options = options.arg(ip.to_string());
            }
            // Redis exits if the locale is not installed.
            options
                .env_var("LC_ALL", "C")
                .ready(Ready::Line("Ready to accept connections"))
        };
        let peer = launch_server("redis", port, &self.edits, &options).await?;
        let mut url = DatabaseUrl::new("redis", peer.addr(port)).with_database("0");
        url.password = password;
        Ok((peer, url))
    }
}

/// Writes a new `redis.conf` that only this user can read.
fn write_configuration(text: &str) -> Result<PathBuf, Error> {
    let directory = crate::priv_dir()?.join(crate::random_name("files"));
    let path = directory.join("redis.conf");
    let failed = |error| Error::file("write", &path, error);

    fs::create_dir(directory).map_err(failed)?;
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&path)
        .map_err(failed)?;
    file.write_all(text.as_bytes()).map_err(failed)?;
    Ok(path)
}

/// Says why the user cannot have this setting.
fn reason_to_refuse_setting(name: &str, value: &str) -> Option<&'static str> {
    match (name, value) {
        ("bind", _) => Some("the server listens only on loopback, and in the test's network"),
        ("dir", _) => Some("the server stays in its own directory"),
        ("logfile", _) | ("daemonize", "yes") | ("loglevel", "warning" | "nothing") => {
            Some("the start and the reports read the server's log")
        }
        _ if value.contains('\n') => Some("its value has several lines"),
        _ => None,
    }
}

/// Redis has no tool that names its directory. So a shell starts the shim in the package, and the
/// server then returns to its own directory. The server's first argument is its configuration file.
fn resolve_shim(shim: &Path, package: &Path) -> Option<ProgramWithArgs> {
    let script =
        r#"own=$PWD file=$PWD/$2; cd "$1" && shift 2 && exec "$0" "$file" "$@" --dir "$own""#;
    Some(ProgramWithArgs {
        path: "/bin/sh".into(),
        args: vec!["-c".into(), script.into(), shim.into(), package.into()],
    })
}

#[crate::shared(crate = "crate")]
async fn find_redis(package: PathBuf, versions: Versions) -> Result<ProgramWithArgs, Error> {
    let conda = versions.package_suffix("=");
    let help = format!(
        "run `apt-get install redis-server`, `dnf install valkey`, `brew install redis` or \
         `conda install -c conda-forge redis-server{conda}`"
    );
    let programs = REDIS_PRODUCT.find_programs(&["redis-server", "valkey-server"]);
    Ok(REDIS_PRODUCT
        .choose(programs, versions, &package, &help)?
        .program)
}
