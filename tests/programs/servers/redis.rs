//! Redis databases, on own servers and on one that `PEER_REDIS_URL` names.

use peer::prelude::*;
use support::installed::installed;
use support::*;

use super::whole_run;

fn redis() -> peer::servers::Redis {
    installed("redis-server", "redis-server");
    peer::servers::redis()
}

#[peer_test(strict)]
async fn flushall_reaches_no_other_database() -> peer::Result {
    let (one, other) = (tokio::spawn(redis().database()).await??, redis().setting("save", "60 5").database().await?);
    one.command(["RPUSH", "list", "a b", "é"]).await?;
    other.command(["FLUSHALL"]).await?;
    assert_eq!(one.command(["LRANGE", "list", "0", "-1"]).await?, "a b\né");
    assert_eq!(other.command(["CONFIG", "GET", "save"]).await?, "save\n60 5");
    says(one.command(["INCR", "list"]).await.unwrap_err(), &["WRONGTYPE"]);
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
    says(redis().version(99).database().await.unwrap_err(), &["version 99"]);
    says(redis().setting("hz", 1).database().await.unwrap_err(), &["`setting`"]);
    let db = redis().database().await?;
    assert!(db.number() == 3 && !format!("{db:?}").contains("hush"), "{db:?}");
    for count in 1..20 {
        assert_eq!(db.command(["INCR", "count"]).await?, count.to_string());
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn runs_take_turns_with_the_only_free_database() -> peer::Result {
    let server = redis().setting("databases", 4).setting("requirepass", "hush").database().await?;
    server.command(["SET", "foreign", "1"]).await?;
    server.command(["MOVE", "foreign", "2"]).await?;
    let start = |()| {
        let mut tests = driven!("driven");
        tests.env("PEER_REDIS_URL", server.url().replace("/0", "/1"));
        std::thread::spawn(move || whole_run(&mut tests))
    };
    for run in [(); 3].map(start) {
        run.join().unwrap().passed();
    }
    let keys = server.command(["INFO", "keyspace"]).await?;
    assert!(keys.contains("db2:keys=1,") && keys.matches("keys=").count() == 1, "{keys}");

    server.command(["SET", "foreign", "1"]).await?;
    server.command(["MOVE", "foreign", "3"]).await?;
    start(()).join().unwrap().failed().says(&["has no empty database"]);
    Ok(())
}
