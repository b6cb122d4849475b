//! The shims of a version manager, which work only in the directory of a project.

use std::path::{Path, PathBuf};
use std::process::Command;

use peer::prelude::*;
use peer::servers::{postgres, redis};
use support::installed::installed;
use support::*;

use super::{directory, whole_run};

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
    whole_run(&mut test)
}

fn real_postgres() -> PathBuf {
    let initdb = installed("initdb", "postgresql");
    initdb.canonicalize().unwrap().with_file_name("")
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_postgres() -> peer::Result {
    let migrations = directory(&[("1_a.sql", "CREATE TABLE t AS SELECT 7")]);
    let db = postgres().migrations(migrations).database().await?;
    assert_eq!(db.sql("TABLE t").await?, "7");
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_redis() -> peer::Result {
    let server = redis().start().await?;
    server.command(["SET", "a", "1"]).await?;
    server.kill().await?;
    server.restart().await?;
    assert_eq!(server.command(["GET", "a"]).await?, "1");
    let own = format!("dir\n{}", server.priv_dir()?.canonicalize()?.display());
    assert_eq!(server.command(["CONFIG", "GET", "dir"]).await?, own);
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn postgres_is_that_of_the_package() {
    let programs = ["postgres", "initdb", "psql", "pg_config"];
    run_with_shims(driven!("driven_postgres"), &real_postgres(), &programs).passed();
    run_with_shims(driven!("driven_postgres"), &real_postgres(), &programs[..3])
        .failed()
        .says(&["is a shim"]);
}

#[peer_test(timetrap = "off")]
async fn psql_for_an_existing_server_is_that_of_the_package() -> peer::Result {
    let server = super::postgres().start().await?;
    let mut test = driven!("driven_postgres");
    test.env("PEER_POSTGRES_URL", server.url());
    run_with_shims(test, &real_postgres(), &["psql", "pg_config"]).passed();
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn redis_is_that_of_the_package() {
    let real = installed("redis-server", "redis-server").with_file_name("");
    run_with_shims(driven!("driven_redis"), &real, &["redis-server"]).passed();
}
