//! The shims of a version manager, which work only in the directory of a project.

use std::path::{Path, PathBuf};
use std::process::Command;

use peer::prelude::*;
use support::databases::{directory, postgres};
use support::installed::{installed, skip_unavailable};
use support::runs::assert_has_line;
use support::{Ran, under_main, write_program};

use crate::databases::run_to_the_end;

/// Writes a shim for each program in `real`, and runs a test that finds only those.
fn run_with_shims(mut test: Command, real: &Path, programs: &[&str]) -> Ran {
    let shims = directory(&[]);
    for program in programs {
        let script =
            format!("#!/bin/sh\nread bin < .tool-version && exec \"$bin/{program}\" \"$@\"\n");
        write_program(&shims.join(program), &script);
    }

    let package = directory(&[(".tool-version", &format!("{}\n", real.display()))]);
    test.env("CARGO_MANIFEST_DIR", package);
    test.envs([("PEER_POSTGRES_BIN", &shims), ("PEER_REDIS_BIN", &shims)]);
    run_to_the_end(&mut test)
}

fn real_postgres() -> PathBuf {
    let initdb = installed("initdb", "postgresql");
    initdb.canonicalize().unwrap().with_file_name("")
}

#[peer_test(timetrap = "off")]
async fn postgres_is_that_of_the_package() {
    let test = under_main!("migrates_a_database");
    let programs = ["postgres", "initdb", "psql", "pg_config"];
    run_with_shims(test, &real_postgres(), &programs).passed();
}

#[peer_test(timetrap = "off")]
async fn postgres_needs_no_shim_of_pg_config() {
    if rustix::process::geteuid().is_root() {
        let mut unshare = Command::new("unshare");
        unshare.args(["--map-user=65534", "--map-group=65534", "true"]);
        if !unshare.output().is_ok_and(|output| output.status.success()) {
            skip_unavailable("root can run `initdb` only in a user namespace");
        }
    }

    let test = under_main!("migrates_a_database");
    run_with_shims(test, &real_postgres(), &["postgres", "initdb", "psql"]).passed();
}

#[peer_test(timetrap = "off")]
async fn an_ignored_shim_gets_a_note() -> peer::Result {
    let shims = directory(&[]);
    let script = "#!/bin/sh\nread version < .tool-version && echo \"psql (PostgreSQL) $version\"\n";
    write_program(&shims.join("psql"), script);
    let path = format!("{}:{}", shims.display(), std::env::var("PATH")?);

    let server = postgres().start().await?;
    let mut test = under_main!("migrates_a_database");
    test.env("PEER_POSTGRES_URL", server.url())
        .env(
            "CARGO_MANIFEST_DIR",
            directory(&[(".tool-version", "99.1\n")]),
        )
        .env("PATH", path)
        .env_remove("PEER_POSTGRES_BIN");

    let text = run_to_the_end(&mut test).passed().text();
    assert_has_line(&text, &["is a shim", "PEER_POSTGRES_BIN"]);
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn psql_for_an_existing_server_is_that_of_the_package() -> peer::Result {
    let server = postgres().start().await?;
    let run_with = |programs: &[&str]| {
        let mut test = under_main!("migrates_a_database");
        test.env("PEER_POSTGRES_URL", server.url());
        run_with_shims(test, &real_postgres(), programs)
    };
    run_with(&["psql", "pg_config"]).passed();
    run_with(&["psql"]).failed().says(&["is a shim"]);
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn redis_is_that_of_the_package() {
    let real = installed("redis-server", "redis-server").with_file_name("");
    let test = under_main!("restarts_a_redis_server");
    run_with_shims(test, &real, &["redis-server"]).passed();
}
