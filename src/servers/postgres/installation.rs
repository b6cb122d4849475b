//! Finds the programs of PostgreSQL, and a user who can run them.

use std::ffi::OsString;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::servers::blocking::tethered_command;
use crate::servers::error::{Error, ErrorKind, WithKind};
use crate::servers::programs::{
    ProgramWithArgs, ServerProduct, output_in_directory, output_of, package_directory,
    run_in_directory, system_tool, version_in,
};
use crate::servers::versions::Versions;
use crate::{EnvValue, StartOptions};

const POSTGRES_PRODUCT: ServerProduct = ServerProduct {
    name: "PostgreSQL",
    bin_variable: "PEER_POSTGRES_BIN",
    places: &[
        "/usr/lib/postgresql/*/bin",
        "/usr/pgsql-*/bin",
        "/usr/lib64/pgsql/postgresql-*/bin",
        "/usr/libexec/postgresql*",
        "/usr/local/pgsql/bin",
        "/opt/homebrew/opt/postgresql*/bin",
        "/opt/homebrew/opt/libpq*/bin",
        "/usr/local/opt/postgresql*/bin",
        "/usr/local/opt/libpq*/bin",
        "/home/linuxbrew/.linuxbrew/opt/postgresql*/bin",
        "/home/linuxbrew/.linuxbrew/opt/libpq*/bin",
        "/Applications/Postgres.app/Contents/Versions/*/bin",
    ],
    resolve_shim,
};

/// The arguments of `unshare` with which root looks like `nobody`, and still owns its files.
const UNSHARE_ARGUMENTS: [&str; 2] = ["--map-user=65534", "--map-group=65534"];

#[derive(Clone, Hash, Serialize, Deserialize)]
pub(super) struct PostgresInstallation {
    pub(super) directory: PathBuf,
    pub(super) version: u32,
    /// The output of `postgres --version`. It shows when a shim leads to another program.
    full_version: String,
    /// Under root, which PostgreSQL refuses: the user who runs it instead.
    user: Option<String>,
    /// Whether it runs in a user namespace, because only root can reach the programs.
    unshares: bool,
}

impl PostgresInstallation {
    /// Makes `options` run `program` with the user and the environment of the server.
    pub(super) fn command(
        &self,
        options: StartOptions,
        program: PathBuf,
        is_in_network: bool,
    ) -> StartOptions {
        let options = options.env(postgres_variables().map(|name| (name, EnvValue::Remove)));
        let options = options.env_var("LC_ALL", "C").env_var("TZ", "UTC");
        match &self.user {
            // No peer of a network is root.
            _ if is_in_network => options.program(program),
            Some(user) => options.program(program).user(user.as_str()),
            None if self.unshares => options.program((
                "unshare",
                [
                    UNSHARE_ARGUMENTS[0].into(),
                    UNSHARE_ARGUMENTS[1].into(),
                    program,
                ],
            )),
            None => options.program(program),
        }
    }
}

/// The variables of this process that would configure the programs of PostgreSQL.
pub(super) fn postgres_variables() -> impl Iterator<Item = OsString> {
    std::env::vars_os()
        .map(|(name, _)| name)
        .filter(|name| name.as_encoded_bytes().starts_with(b"PG"))
}

/// Asks the shims beside `shim` for the directory of the real programs.
fn resolve_shim(shim: &Path, package: &Path) -> Option<ProgramWithArgs> {
    let version = version_in(package, shim).ok()?;
    let real_program = |directory: String| {
        let program = Path::new(&directory).join(shim.file_name()?);
        let is_same = version_in(package, &program).ok()? == version;
        is_same.then(|| program.into())
    };
    directory_from_pg_config(shim, package)
        .and_then(real_program)
        .or_else(|| directory_from_initdb(shim, package).and_then(real_program))
}

fn directory_from_pg_config(shim: &Path, package: &Path) -> Option<String> {
    let pg_config = tethered_command(shim.with_file_name("pg_config"));
    output_in_directory(package, pg_config, "--bindir").ok()
}

/// This also works without `pg_config`, which some packages count among their development files.
fn directory_from_initdb(shim: &Path, package: &Path) -> Option<String> {
    let initdb = shim.with_file_name("initdb");
    let mut command = if rustix::process::geteuid().is_root() {
        // `initdb` refuses root, and another user may be unable to read the shim.
        let mut unshare = tethered_command("unshare");
        unshare.args(UNSHARE_ARGUMENTS).arg(initdb);
        unshare
    } else {
        tethered_command(initdb)
    };
    // With `--show`, it requires a data directory, but does not create it.
    command.args(["--show", "--pgdata=/nonexistent"]);

    let output = run_in_directory(package, command).ok()?;
    String::from_utf8_lossy(&output.stderr)
        .lines()
        .find_map(|line| line.strip_prefix("PGPATH="))
        .map(str::to_owned)
}

pub(super) async fn find_postgres(versions: Versions) -> Result<PostgresInstallation, Error> {
    find_postgres_for(package_directory(), versions)
        .await
        .with_kind(ErrorKind::NotInstalled)
}

#[crate::shared(crate = "crate")]
async fn find_postgres_for(
    package: PathBuf,
    versions: Versions,
) -> Result<PostgresInstallation, Error> {
    let mut programs = POSTGRES_PRODUCT.find_programs(&["postgres"]);
    programs.retain(|postgres| {
        ["initdb", "psql"]
            .iter()
            .all(|name| postgres.with_file_name(name).is_file())
    });
    let chosen = POSTGRES_PRODUCT.choose(programs, versions, &package, &install_help(versions))?;
    let postgres = chosen.program.path;
    let mut installation = PostgresInstallation {
        directory: postgres.with_file_name(""),
        version: chosen.major,
        full_version: chosen.full_version,
        user: None,
        unshares: false,
    };
    if !rustix::process::geteuid().is_root() {
        return Ok(installation);
    }

    let (user, uid) = match numeric_id("-u", "postgres") {
        Ok(uid) => ("postgres", Ok(uid)),
        Err(_) => ("nobody", numeric_id("-u", "nobody")),
    };
    match uid.and_then(|uid| check_runs_as(user, uid, &postgres)) {
        Ok(()) => installation.user = Some(user.to_owned()),
        Err(_) if works_in_user_namespace(&postgres) => installation.unshares = true,
        Err(error) => {
            let text = format!("PostgreSQL refuses root, and does not work as `{user}`: {error}");
            let help = permissions_help(&postgres.canonicalize().unwrap_or(postgres));
            return Err(ErrorKind::NotInstalled.error(text).with_help(&help));
        }
    }
    Ok(installation)
}

#[crate::shared(crate = "crate")]
pub(super) async fn find_psql() -> Result<PathBuf, Error> {
    let mut programs = POSTGRES_PRODUCT.find_programs(&["psql"]);
    // Debian's wrapper starts Perl each time. The programs behind it are in the list, too.
    programs.retain(|psql| {
        !psql
            .canonicalize()
            .is_ok_and(|target| target.ends_with("pg_wrapper"))
    });
    let help =
        "run `apt-get install postgresql-client`, `dnf install postgresql` or `brew install libpq`";
    let product = ServerProduct {
        name: "`psql`",
        ..POSTGRES_PRODUCT
    };
    let chosen = product.choose(programs, Versions::default(), &package_directory(), help)?;
    Ok(chosen.program.path)
}

fn numeric_id(flag: &str, user: &str) -> Result<u32, Error> {
    let mut id = system_tool("id");
    id.arg(flag);
    output_of(id, user)?
        .parse()
        .map_err(|_| ErrorKind::Other.error(format!("`id {flag} {user}` prints no number")))
}

fn check_runs_as(user: &str, uid: u32, postgres: &Path) -> Result<(), Error> {
    let mut command = tethered_command(postgres);
    command.uid(uid).gid(numeric_id("-g", user)?);
    output_of(command, "--version").map(drop)
}

fn works_in_user_namespace(postgres: &Path) -> bool {
    let mut unshare = tethered_command("unshare");
    unshare.args(UNSHARE_ARGUMENTS).arg(postgres);
    output_of(unshare, "--version").is_ok()
}

fn install_help(versions: Versions) -> String {
    let [apt, dnf, brew, conda] = ["-", "", "@", "="].map(|sign| versions.package_suffix(sign));
    format!(
        "run `apt-get install postgresql{apt}`, `dnf install postgresql{dnf}-server \
         postgresql{dnf}-contrib`, `brew install postgresql{brew}` or `conda install -c \
         conda-forge postgresql{conda}`; https://www.postgresql.org/download/ has packages of all \
         versions"
    )
}

fn permissions_help(program: &Path) -> String {
    let closed: Vec<String> = program
        .ancestors()
        .filter(|path| path.metadata().is_ok_and(|found| found.mode() & 0o001 == 0))
        .map(|path| format!("'{}'", path.display()))
        .collect();
    if closed.is_empty() {
        return "run the tests as another user".to_owned();
    }
    format!(
        "run `chmod o+x {}`, or install PostgreSQL in a directory that all users can enter",
        closed.join(" ")
    )
}
