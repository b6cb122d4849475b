//! The rows of a failed test.

use peer::prelude::*;
use support::dumps::{bundles, dumping};
use support::installed::installed;
use support::*;

use super::{postgres, whole_run};

#[peer_test]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    let sql = format!("CREATE TABLE orders AS SELECT {}", variable("ROWS"));
    postgres().database().await?.sql(&sql).await?;
    postgres().start().await?.sql(&sql).await?;
    Err("a wrong order".into())
}

fn report(rows: &str, folder: &Folder) -> String {
    installed("initdb", "postgresql");
    let mut test = dumping(driven!("driven", unhurried), folder);
    whole_run(test.env("ROWS", rows)).failed().text()
}

#[peer_test(timetrap = "off")]
async fn the_command_of_the_report_loads_the_rows() -> peer::Result {
    let folder = Folder::new();
    let report = report("'größe'", &folder);
    let commands: Vec<_> = report
        .lines()
        .filter_map(|line| line.trim().strip_prefix("load the dump: "))
        .collect();
    assert_eq!(commands.len(), 2, "{report}");
    assert!(!report.contains("postgres://"), "{report}");

    let server = postgres().setting("fsync", "off").start().await?;
    for load in commands {
        let mut shell = command("sh");
        shell
            .args(["-c", &format!(r"{load} -c '\o' -c 'TABLE public.orders'")])
            .envs([("PGHOST", "127.0.0.1"), ("PGUSER", "postgres")])
            .env("PGPORT", server.port("db").to_string())
            .env("PGPASSWORD", server.password());
        run(&mut shell).passed().says(&["größe"]);
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_large_dump_is_left_out() {
    let folder = Folder::new();
    let report = report("repeat('a', 1 << 20) FROM generate_series(1, 17)", &folder);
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
