//! The shims of a version manager, which work only in the directory of a project.

use std::path::{Path, PathBuf};
use std::process::Command;

use peer::prelude::*;
use support::databases::{directory, postgres};
use support::installed::installed;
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
    let test = || under_main!("migrates_a_database");
    let real = real_postgres();
    run_with_shims(test(), &real, &["postgres", "initdb", "psql", "pg_config"]).passed();

    let without_pg_config = run_with_shims(test(), &real, &["postgres", "initdb", "psql"]);
    without_pg_config.failed().says(&["is a shim"]);
}

#[peer_test(timetrap = "off")]
async fn psql_for_an_existing_server_is_that_of_the_package() -> peer::Result {
    let server = postgres().start().await?;
    let mut test = under_main!("migrates_a_database");
    test.env("PEER_POSTGRES_URL", server.url());
    run_with_shims(test, &real_postgres(), &["psql", "pg_config"]).passed();
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn redis_is_that_of_the_package() {
    let real = installed("redis-server", "redis-server").with_file_name("");
    let test = under_main!("restarts_a_redis_server");
    run_with_shims(test, &real, &["redis-server"]).passed();
}
