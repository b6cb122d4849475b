//! Redis databases, on own servers and on one that `PEER_REDIS_URL` names.

use std::path::PathBuf;

use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::*;

use super::{directory, whole_run};

fn redis() -> peer::servers::Redis {
    installed("redis-server", "redis-server");
    peer::servers::redis()
}

#[peer_test(strict)]
async fn flushall_reaches_no_other_database() -> peer::Result {
    let (one, other) = (
        tokio::spawn(redis().database()).await??,
        redis().setting("save", "60 5").database().await?,
    );
    one.command(["RPUSH", "list", "a b", "é"]).await?;
    other.command(["FLUSHALL"]).await?;
    assert_eq!(one.command(["LRANGE", "list", "0", "-1"]).await?, "a b\né");
    assert_eq!(
        other.command(["CONFIG", "GET", "save"]).await?,
        "save\n60 5"
    );
    says(
        one.command(["INCR", "list"]).await.unwrap_err(),
        &["WRONGTYPE"],
    );
    Ok(())
}

#[peer_test(disks, strict)]
async fn a_key_survives_a_power_loss() -> peer::Result {
    let server = redis().start().await?;
    server.command(["SET", "a", "1"]).await?;
    server.power_off().await?;
    server.restart().await?;
    assert_eq!(server.command(["GET", "a"]).await?, "1");
    Ok(())
}

#[peer_test(repeat = 5)]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    says(
        redis().version(99).database().await.unwrap_err(),
        &["version 99"],
    );
    says(
        redis().setting("hz", 1).database().await.unwrap_err(),
        &["`setting`"],
    );
    let db = redis().database().await?;
    assert!(
        db.number() == 3 && !format!("{db:?}").contains("hush"),
        "{db:?}"
    );
    for count in 1..20 {
        assert_eq!(db.command(["INCR", "count"]).await?, count.to_string());
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn runs_take_turns_with_the_only_free_database() -> peer::Result {
    let server = redis()
        .setting("databases", 5)
        .setting("requirepass", "hush")
        .database()
        .await?;
    server.command(["SET", "foreign", "1"]).await?;
    server.command(["MOVE", "foreign", "2"]).await?;
    let start = |()| {
        let mut tests = driven!("driven");
        tests.env("PEER_REDIS_URL", server.url().replace("/0", "/4/"));
        // Like runs on different machines, they share no lock file.
        tests.env("TMPDIR", directory(&[]));
        std::thread::spawn(move || whole_run(&mut tests))
    };
    // Database 1 is still free, but 3 is higher.
    start(()).join().unwrap().passed();
    server.command(["SET", "foreign", "1"]).await?;
    server.command(["MOVE", "foreign", "1"]).await?;
    for run in [(); 3].map(start) {
        run.join().unwrap().passed();
    }
    let keys = server.command(["INFO", "keyspace"]).await?;
    assert!(
        keys.contains("db2:keys=1,") && keys.matches("keys=").count() == 2,
        "{keys}"
    );

    server.command(["SET", "foreign", "1"]).await?;
    server.command(["MOVE", "foreign", "3"]).await?;
    start(())
        .join()
        .unwrap()
        .failed()
        .says(&["has no empty database"]);
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn version_8_passes_the_tests_of_leases() -> peer::Result {
    // Without it, those tests skip themselves.
    installed("redis-server", "redis-server");
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.unwrap_or_else(|| std::env::home_dir().unwrap().join(".cache"));
    let bin = cache.join("peer-redis-8/bin");
    if !bin.exists() {
        skip_unavailable(format!("{} is missing; see .ci/install.sh", bin.display()));
    }

    let mut tests = std::process::Command::new(std::env::current_exe()?);
    without_harness(&mut tests)
        .args(["--nocapture", "::redis_leases::", "::redis_storm::"])
        .env("PEER_REDIS_BIN", bin);
    let ran = run(&mut tests).passed();
    ran.says(&["storms with Redis 8."]);
    println!(
        "{}",
        runs::lines_with(&ran.text(), &["storms with"]).concat()
    );
    Ok(())
}

#[peer_test]
async fn settings_repeat_and_stay_out_of_the_arguments() -> peer::Result {
    let builder = redis()
        .setting("requirepass", "hush \"'\\é")
        .setting("set-proc-title", "no");
    let db = builder
        .setting("rename-command", "PING A")
        .setting("rename-command", "ECHO B")
        .database()
        .await?;
    assert_eq!(
        [db.command(["A"]).await?, db.command(["B", "b"]).await?],
        ["PONG", "b"]
    );
    let info = db.command(["INFO", "server"]).await?;
    let pid = info
        .lines()
        .find_map(|line| line.strip_prefix("process_id:"))
        .unwrap();
    let arguments = std::fs::read_to_string(format!("/proc/{pid}/cmdline"))?;
    assert!(
        arguments.contains("--bind") && !arguments.contains("hush"),
        "{arguments}"
    );
    Ok(())
}

const PASSWORD: &str = "made up/@";

#[peer::shared]
async fn shared_with_password() -> peer::Result<peer::servers::RedisDatabase> {
    Ok(redis().setting("requirepass", PASSWORD).database().await?)
}

#[peer_test]
async fn only_a_password_keeps_other_clients_out() -> peer::Result {
    let ping = |url: &str, login: &[&str]| {
        let mut client = std::process::Command::new(installed("redis-cli", "redis-tools"));
        support::run(client.args(["-u", url]).args(login).arg("PING"))
    };
    let open = redis().database().await?;
    assert_eq!(open.url(), format!("redis://127.0.0.1:{}/0", open.port()));
    ping(open.url(), &[]).says(&["PONG"]);

    let builder = redis().setting("requirepass", PASSWORD);
    let database = builder.clone().database().await?;
    let server = builder.start().await?;
    let shared = shared_with_password().await?;
    assert_eq!(shared.command(["PING"]).await?, "PONG");
    for url in [database.url(), server.url(), shared.url()] {
        let (_, address) = url.split_once('@').unwrap();
        let without_password = format!("redis://{address}");
        ping(&without_password, &[]).says(&["NOAUTH"]);
        ping(&without_password, &["-a", PASSWORD]).says(&["PONG"]);
    }
    Ok(())
}
