//! The rows of a failed test.

use std::ffi::OsStr;
use std::process::Command;

use peer::prelude::*;
use support::databases::{directory, needs_postgres};
use support::dumps::{bundles, dumping};
use support::installed::installed;
use support::{Folder, command, run, says};

use crate::databases::postgres::start_existing_server;
use crate::databases::{run_to_the_end, subject_without_limit};

fn failing_test(rows: &str, folder: &Folder) -> Command {
    needs_postgres();
    let mut test = dumping(subject_without_limit!("stores_rows_and_fails"), folder);
    test.env("ROWS", rows);
    test
}

/// Fails a test, and runs the commands of its report. Both have this `PATH`. Returns the commands.
async fn load_dumps(path: &OsStr) -> peer::Result<Vec<String>> {
    let folder = Folder::new();
    let mut test = failing_test("'größe'", &folder);
    let report = run_to_the_end(test.env("PATH", path)).failed().text();
    let commands: Vec<String> = report
        .lines()
        .filter_map(|line| line.trim().strip_prefix("load the dump: "))
        .map(str::to_owned)
        .collect();
    assert_eq!(commands.len(), 2, "{report}");
    assert!(!report.contains("postgres://"), "{report}");

    let server = start_existing_server().await?;
    for load in &commands {
        let mut shell = command("/bin/sh");
        shell
            .args(["-c", &format!(r"{load} -c '\o' -c 'TABLE public.orders'")])
            .env("PATH", path)
            .envs([("PGHOST", "127.0.0.1"), ("PGUSER", "postgres")])
            .env("PGPORT", server.port("db").to_string())
            .env("PGPASSWORD", server.password());
        run(&mut shell).passed().says(&["größe"]);
    }
    Ok(commands)
}

#[peer_test(timetrap = "off")]
async fn the_command_of_the_report_loads_the_rows() -> peer::Result {
    let programs = installed("initdb", "postgresql").with_file_name("");
    let mut path = programs.into_os_string();
    path.push(":/usr/bin:/bin");
    for command in load_dumps(&path).await? {
        assert!(command.starts_with("createdb "), "{command}");
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn that_command_works_if_postgresql_is_not_in_path() -> peer::Result {
    // `support::command` needs this program.
    let path = directory(&[]);
    std::os::unix::fs::symlink(installed("timeout", "coreutils"), path.join("timeout"))?;
    load_dumps(path.as_os_str()).await?;
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_large_dump_is_left_out() {
    let folder = Folder::new();
    let rows = "repeat('a', 1 << 20) FROM generate_series(1, 17)";
    let report = run_to_the_end(&mut failing_test(rows, &folder))
        .failed()
        .text();
    says(
        report,
        &[
            "a wrong order",
            "the bundle lacks `dump-",
            "larger than 16 MiB",
        ],
    );

    let [(_, summary)] = bundles(&folder);
    assert_eq!(summary["attachments"], serde_json::json!([]));
}
