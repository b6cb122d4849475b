//! The Redis servers that tests start, with their settings and passwords.

use std::fs;
use std::process::Command;

use peer::prelude::*;
use peer::servers::RedisDatabase;
use support::databases::redis;
use support::installed::installed;
use support::{run, says};

#[peer_test(strict)]
async fn flushall_reaches_no_other_database() -> peer::Result {
    let one = tokio::spawn(redis().database()).await??;
    let other = redis().setting("save", "60 5").database().await?;

    one.command(["RPUSH", "list", "a b", "é"]).await?;
    other.command(["FLUSHALL"]).await?;
    assert_eq!(one.command(["LRANGE", "list", "0", "-1"]).await?, "a b\né");

    let setting = other.command(["CONFIG", "GET", "save"]).await?;
    assert_eq!(setting, "save\n60 5");
    let error = one.command(["INCR", "list"]).await.unwrap_err();
    says(error, &["WRONGTYPE"]);
    Ok(())
}

#[peer_test]
async fn settings_repeat_and_stay_out_of_the_arguments() -> peer::Result {
    let db = redis()
        .setting("requirepass", "hush \"'\\é")
        .setting("set-proc-title", "no")
        .setting("rename-command", "PING A")
        .setting("rename-command", "ECHO B")
        .database()
        .await?;
    assert_eq!(db.command(["A"]).await?, "PONG");
    assert_eq!(db.command(["B", "b"]).await?, "b");

    let info = db.command(["INFO", "server"]).await?;
    let pid = info
        .lines()
        .find_map(|line| line.strip_prefix("process_id:"))
        .unwrap();
    let arguments = fs::read_to_string(format!("/proc/{pid}/cmdline"))?;
    says(&arguments, &["--bind"]);
    assert!(!arguments.contains("hush"), "{arguments}");
    Ok(())
}

const PASSWORD: &str = "made up/@";

#[peer::shared]
async fn shared_with_password() -> peer::Result<RedisDatabase> {
    Ok(redis().setting("requirepass", PASSWORD).database().await?)
}

#[peer_test]
async fn only_a_password_keeps_other_clients_out() -> peer::Result {
    let ping = |url: &str, login: &[&str]| {
        let mut client = Command::new(installed("redis-cli", "redis-tools"));
        run(client.args(["-u", url]).args(login).arg("PING"))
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
