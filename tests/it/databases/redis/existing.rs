//! Whole runs on the server that `PEER_REDIS_URL` names.

use std::process::Command;
use std::thread;

use peer::prelude::*;
use support::databases::{directory, needs_redis, redis};
use support::runs::lines_with;
use support::{fixtures, run, says, under_main, without_harness};

use crate::databases::{installed_by_ci, run_to_the_end};

#[peer_test(timetrap = "off")]
async fn runs_take_turns_with_the_only_free_database() -> peer::Result {
    let server = redis()
        .setting("databases", 5)
        .setting("requirepass", "hush")
        .database()
        .await?;
    let occupy = async |database: &str| {
        server.command(["SET", "foreign", "1"]).await?;
        server.command(["MOVE", "foreign", database]).await
    };
    let start_run = || {
        let mut tests = under_main!("counts_alone_in_database_3");
        tests.env("PEER_REDIS_URL", server.url().replace("/0", "/4/"));
        // Like runs on different machines, they share no lock file.
        tests.env("TMPDIR", directory(&[]));
        thread::spawn(move || run_to_the_end(&mut tests))
    };

    // Database 1 is still free, but 3 is higher.
    occupy("2").await?;
    start_run().join().unwrap().passed();

    occupy("1").await?;
    let concurrent_runs = [start_run(), start_run(), start_run()];
    for run in concurrent_runs {
        run.join().unwrap().passed();
    }
    let keyspace = server.command(["INFO", "keyspace"]).await?;
    says(&keyspace, &["db2:keys=1,"]);
    assert_eq!(keyspace.matches("keys=").count(), 2, "{keyspace}");

    occupy("3").await?;
    let refused = start_run().join().unwrap().failed();
    refused.says(&["has no empty database"]);
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn version_8_passes_the_tests_of_leases() -> peer::Result {
    // Without the default version, those tests skip themselves.
    needs_redis();
    let mut tests = Command::new(std::env::current_exe()?);
    without_harness(&mut tests)
        .args([
            "--nocapture",
            "databases::redis::leases::",
            "databases::redis::storm::",
        ])
        .env(fixtures::ALREADY_BUILT, "1")
        .env("PEER_REDIS_BIN", installed_by_ci("peer-redis-8"));

    let text = run(&mut tests).passed().text();
    says(&text, &["storms with Redis 8."]);
    println!("{}", lines_with(&text, &["storms with"]).concat());
    Ok(())
}
