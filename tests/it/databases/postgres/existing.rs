//! `PEER_POSTGRES_URL`, which names a server that the driving test has started.

use peer::prelude::*;
use support::dumps::{below, dumping};
use support::installed::installed;
use support::*;

use super::databases::{connect, schema};
use super::tools::psql;
use super::{directory, postgres, whole_run};

#[peer_test]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    let db = schema().await?.database().await?;
    assert_eq!((db.user(), db.password()), ("ci", "hush/@"));
    assert!(db.url().ends_with("?application_name=shop"));
    says(
        postgres().version(99).database().await.unwrap_err(),
        &["PEER_POSTGRES_URL", "version 99"],
    );
    says(
        postgres()
            .setting("work_mem", 64)
            .database()
            .await
            .unwrap_err(),
        &["`setting`", "PEER_POSTGRES_URL"],
    );
    says(
        postgres()
            .migrations(directory(&[("1.sql", "typo")]))
            .database()
            .await
            .unwrap_err(),
        &["1.sql"],
    );
    connect(&db).await?;
    db.sql(variable("SQL")).await?;
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn only_the_database_of_a_failed_test_is_added() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    server
        .sql("CREATE USER ci CREATEDB PASSWORD 'hush/@'; CREATE DATABASE peer_foreign OWNER ci")
        .await?;
    let start = |password: &str, sql: &str| {
        let url = format!(
            "postgres://ci:{password}@127.0.0.1:{}?application_name=shop",
            server.port("db")
        );
        let mut tests = driven!("driven", unhurried);
        tests.env("PEER_POSTGRES_URL", url).env("SQL", sql);
        std::thread::spawn(move || whole_run(&mut tests))
    };
    // A run that began after the failed one would drop its database.
    let runs = [start("hush%2F%40", "TABLE orders"), start("hush", "")];
    let [passed, refused] = runs.map(|run| run.join().unwrap());
    let failed = start("hush%2F%40", "TABLE missing").join().unwrap();
    for ran in [&passed, &failed, &refused] {
        assert!(!ran.text().contains("hush"), "{}", ran.text());
    }
    passed.passed();
    refused
        .failed()
        .says(&["PEER_POSTGRES_URL", "password authentication failed"]);
    let left = server
        .sql("SELECT datname FROM pg_database WHERE datname ~ '^peer_' ORDER BY 1")
        .await?;
    let ["peer_foreign", kept] = Vec::from_iter(left.lines())[..] else {
        panic!("{left}")
    };
    failed.failed().says(&[kept, r#"relation "missing""#]);
    Ok(())
}

const QUERY: &str =
    "?schema=public&statement-cache-capacity=0&ssl-mode=disable&options=-c%20search_path=app";

#[peer_test]
#[ignore = "run by another test"]
async fn as_a_developer() -> peer::Result {
    let dump = directory(&[("1.sql", "DROP DATABASE precious;")]);
    says(
        postgres().migrations(dump).database().await.unwrap_err(),
        &["line 1", "another database"],
    );
    let db = postgres().database().await?;
    says(db.url(), &["//ci:hush@127.0.0.1:", QUERY]);
    assert_eq!(db.sql("SHOW search_path").await?, "app");

    let until_the_drop =
        "DO $$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_stat_activity WHERE query ~ '^DROP') LOOP
        PERFORM pg_sleep(0.01), pg_stat_clear_snapshot(); END LOOP; END $$";
    let mut other = command(installed("psql", "postgresql"));
    other.args([
        "-Xwc",
        until_the_drop,
        &format!("{}&dbname={}", variable("SUPERUSER"), db.name()),
    ]);
    std::thread::spawn(move || other.output());
    let query = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND usename = \
                 'postgres'";
    eventually(DEADLINE, || async {
        db.sql(query).await.map(|rows| rows == "1")
    })
    .await?;
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn the_server_of_a_developer_stays_as_it_was() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    server
        .sql("CREATE USER ci CREATEDB PASSWORD 'hush'; CREATE DATABASE precious OWNER ci")
        .await?;
    let mut tests = driven!("as_a_developer", unhurried);
    tests
        .env("PEER_POSTGRES_URL", format!("postgres:///postgres{QUERY}"))
        .env("SUPERUSER", server.url());
    tests.envs([
        ("PGHOST", "127.0.0.1"),
        ("PGUSER", "ci"),
        ("PGPASSWORD", "hush"),
    ]);
    whole_run(tests.env("PGPORT", server.port("db").to_string())).passed();
    assert_eq!(
        server
            .sql("SELECT datname FROM pg_database WHERE datdba = 'ci'::regrole")
            .await?,
        "precious"
    );
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn careless_service() -> peer::Result {
    let existing = postgres().database().await?;
    let own = postgres().setting("fsync", "off").start().await?;
    let cache = peer::servers::redis().setting("requirepass", variable("CACHE"));
    let cache = cache.setting("user", format!("app on >{}", variable("ACL")));
    let _cache = cache.database().await?;
    std::fs::write(variable("OWN"), own.password())?;

    let quoted = format!("SELECT $${}$$::int", existing.password());
    says(existing.sql(quoted).await.unwrap_err(), &[r#""***""#]);
    ct_peer!({
        program: ("sh", ["-c", r#"echo "$@"; exit 1"#, "sh"]),
        args: ["--database-url", existing.url(), existing.password(), own.password()],
        ready: Ready::Line("listening"),
    })
    .await?;
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn no_password_of_a_server_reaches_a_bundle() -> peer::Result {
    installed("redis-server", "redis-server");
    let server = postgres().setting("fsync", "off").start().await?;
    server
        .sql(r#"CREATE USER ci CREATEDB PASSWORD 'QzXj/"@'"#)
        .await?;
    let url = format!("postgres://ci:QzXj%2f%22@@127.0.0.1:{}", server.port("db"));
    let (folder, own) = (Folder::new(), priv_dir()?.join("password"));
    let mut tests = dumping(driven!("careless_service", unhurried), &folder);
    tests
        .env("PEER_POSTGRES_URL", url)
        .env("OWN", &own)
        .env("ACL", "QzXj-app")
        .env("CACHE", "QzXj\"é");

    let output = whole_run(&mut tests).failed().text();
    says(
        &output,
        &["--database-url postgres://ci:***@127.0.0.1", " *** ***"],
    );
    std::fs::write(folder.path("output"), output)?;

    let (files, own) = (below(&folder.path("")), std::fs::read_to_string(own)?);
    assert!(files.iter().any(|file| file.ends_with("redis.conf")));
    for file in files {
        let bytes = std::fs::read(&file)?;
        for password in ["QzXj", &own] {
            assert_eq!(
                peer_base::os::find_bytes(&bytes, password.as_bytes()),
                None,
                "{}",
                file.display()
            );
        }
    }
    Ok(())
}

#[peer_test(strict)]
#[ignore = "run by another test"]
async fn with_a_service_file() -> peer::Result {
    let tool = psql(
        "CREATE EXTENSION IF NOT EXISTS dblink; SELECT current_setting('application_name') INTO t",
    );
    let db = postgres().migrate_with(tool).database().await?;
    assert_eq!(db.sql("TABLE t; SHOW work_mem").await?, "shop\n7MB");
    assert_eq!((db.user(), db.port()), ("ci", variable("PORT").parse()?));

    let files = directory(&[("1.sql", "CREATE TABLE t AS SELECT least('apple', 'Zoe')")]);
    let db = postgres()
        .locale("en-US")
        .migrations(files)
        .database()
        .await?;
    assert_eq!(
        db.sql("CREATE TABLE _sqlx_migrations (); TABLE t").await?,
        "apple"
    );
    says(
        postgres().locale("englsh").database().await.unwrap_err(),
        &["`englsh`"],
    );
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn libpq_and_template1_apply() -> peer::Result {
    let server = postgres()
        .version(15..)
        .setting("fsync", "off")
        .start()
        .await?;
    server
        .sql("CREATE USER ci CREATEDB PASSWORD 'hush';\n\\c template1\nCREATE EXTENSION dblink")
        .await?;
    let port = server.port("db").to_string();
    let service = format!("[tests]\nhost=127.0.0.1\nport={port}\nuser=ci\ndbname=postgres\n");

    let mut test = driven!("with_a_service_file", unhurried);
    test.env(
        "PEER_POSTGRES_URL",
        "postgres://?service=tests&application_name=shop",
    )
    .env("PGSERVICEFILE", directory(&[("a", &service)]).join("a"))
    .envs([("PGPASSWORD", "hush"), ("PGOPTIONS", "-c work_mem=7MB")])
    .env("PORT", port);
    whole_run(&mut test).passed().says(&["`_sqlx_migrations`"]);
    whole_run(test.env("PGSSLMODE", "require"))
        .failed()
        .says(&["SSL was required"]);
    Ok(())
}
