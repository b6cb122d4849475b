//! Each version of PostgreSQL, as root and as an ordinary user, in an environment that would
//! mislead its programs.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use peer::prelude::*;
use peer::servers::{Database, postgres};
use support::installed::installed;
use support::*;

use super::databases::{connect, schema};
use super::{directory, whole_run};

const MISLEADING: [&str; 9] = [
    "LANG=xx_XX.KOI8-R",
    "LC_ALL=xx_XX",
    "PGSSLMODE=require",
    "PGUSER=stranger",
    "PGDATA=/nonexistent",
    "PGSERVICE=none",
    "PGOPTIONS=--wrong",
    "PGCLIENTENCODING=LATIN1",
    "PEER_POSTGRES_URL=",
];

static KEPT: OnceLock<Database> = OnceLock::new();

#[peer_test(strict)]
#[ignore = "run by another test"]
async fn driven_1_größe() -> peer::Result {
    let migrations = directory(&[
        (
            "2_a.sql",
            "\u{feff}CREATE TABLE t (a text);\r\nLOCK t;\r\n-- migrate:down\r\nDROP TABLE t;",
        ),
        (
            "10_b.up.sql",
            "CREATE INDEX CONCURRENTLY ON t (a); INSERT INTO t VALUES ('É')",
        ),
        ("10_b.down.sql", "DROP TABLE t"),
    ]);
    let db = postgres().migrations(migrations).database().await?;
    assert_eq!(db.sql("SELECT lower(a), length(a) FROM t").await?, "é|1");
    says(
        db.sql("SELECT 1;\nTABLE typo").await.unwrap_err(),
        &["line 2", "typo"],
    );
    println!("{}", db.sql("SELECT version()").await?);
    KEPT.set(schema().await?.database().await?).unwrap();
    connect(&db).await
}

#[peer_test(strict)]
#[ignore = "run by another test"]
async fn driven_2_after() -> peer::Result {
    let kept = KEPT.get().unwrap();
    let left = kept
        .sql("TABLE orders; SELECT datname FROM pg_database WHERE datname ~ 'driven'")
        .await?;
    assert_eq!(left, kept.name());
    Ok(())
}

/// `env` is a command that ends with the program `env`.
fn run_both(mut env: Command, executable: &Path) -> Ran {
    env.args(MISLEADING)
        .env("PSQLRC", directory(&[("rc", r"\timing on")]).join("rc"));
    env.arg(executable).args([
        "--ignored",
        "--nocapture",
        "--test-threads=1",
        &test_name(module_path!(), "driven_"),
    ]);
    whole_run(&mut env).passed()
}

fn plain(program: &str) -> Command {
    let mut command = Command::new(program);
    without_harness(&mut command);
    command
}

fn with_conda(version: &str) {
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.unwrap_or_else(|| std::env::home_dir().unwrap().join(".cache"));
    let bin = cache.join(format!("peer-postgresql-{version}/bin"));
    if !bin.exists() {
        skip(format!(
            "{} is not installed; see .ci/install.sh",
            bin.display()
        ));
    }
    let mut env = plain("env");
    env.env("PEER_POSTGRES_BIN", bin);
    run_both(env, &std::env::current_exe().unwrap()).says(&[&format!("PostgreSQL {version}")]);
}

#[peer_test(timetrap = "off")]
async fn version_12() {
    with_conda("12.3");
}

#[peer_test(timetrap = "off")]
async fn version_18() {
    with_conda("18");
}

#[peer_test(timetrap = "off")]
async fn the_installed_version_as_an_ordinary_user() -> peer::Result {
    installed("initdb", "postgresql");
    let (own, folder) = (std::env::current_exe()?, Folder::new());
    if !rustix::process::geteuid().is_root() {
        run_both(plain("env"), &own);
        return Ok(());
    }
    std::fs::copy(own, folder.path("tests"))?;
    std::os::unix::fs::chown(folder.path(""), Some(65534), Some(65534))?;
    let mut env = plain("setpriv");
    env.args(["--reuid=65534", "--regid=65534", "--clear-groups", "env"])
        .current_dir(folder.path(""));
    env.envs(["HOME", "TMPDIR", "XDG_RUNTIME_DIR"].map(|name| (name, folder.path(""))));
    run_both(env, &folder.path("tests"));
    Ok(())
}
