//! `PEER_POSTGRES_URL`, which names a server that exists before the run.

use std::{fs, thread};

use peer::prelude::*;
use support::databases::{directory, needs_redis, postgres};
use support::dumps::{below, dumping};
use support::{Folder, says};

use crate::databases::postgres::{start_existing_server, url_of};
use crate::databases::{run_to_the_end, subject_without_limit};

#[peer_test(timetrap = "off")]
async fn only_the_database_of_a_failed_test_is_added() -> peer::Result {
    let server = start_existing_server().await?;
    server
        .sql("CREATE USER ci CREATEDB PASSWORD 'hush/@'; CREATE DATABASE peer_foreign OWNER ci")
        .await?;
    let start_run = |password: &str, sql: &str| {
        let url = url_of(&server, "ci", password) + "?application_name=shop";
        let mut test = subject_without_limit!("runs_a_statement");
        test.env("PEER_POSTGRES_URL", url).env("SQL", sql);
        thread::spawn(move || run_to_the_end(&mut test))
    };

    let passing = start_run("hush%2F%40", "TABLE orders");
    let with_wrong_password = start_run("hush", "");
    let passed = passing.join().unwrap().passed();
    let refused = with_wrong_password.join().unwrap().failed();
    refused.says(&["PEER_POSTGRES_URL", "password authentication failed"]);

    // This run comes last, because a later one would drop its database.
    let failing = start_run("hush%2F%40", "TABLE missing");
    let failed = failing.join().unwrap().failed();
    for ran in [&passed, &failed, &refused] {
        assert!(!ran.text().contains("hush"), "{}", ran.text());
    }

    let left = server
        .sql("SELECT datname FROM pg_database WHERE datname ~ '^peer_'")
        .await?;
    let (foreign, added): (Vec<&str>, Vec<&str>) =
        left.lines().partition(|name| *name == "peer_foreign");
    assert_eq!(foreign, ["peer_foreign"]);
    assert_eq!(added.len(), 1, "{left}");
    failed.says(&[added[0], r#"relation "missing""#]);
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn the_server_of_a_developer_stays_as_it_was() -> peer::Result {
    // Of these parameters, libpq knows only `options`.
    const URL_QUERY: &str =
        "?schema=public&statement-cache-capacity=0&ssl-mode=disable&options=-c%20search_path=app";

    let server = start_existing_server().await?;
    server
        .sql("CREATE USER ci CREATEDB PASSWORD 'hush'; CREATE DATABASE precious OWNER ci")
        .await?;

    let mut test = subject_without_limit!("as_a_developer");
    test.env(
        "PEER_POSTGRES_URL",
        format!("postgres:///postgres{URL_QUERY}"),
    )
    .env("URL_QUERY", URL_QUERY)
    .env("SUPERUSER", server.url())
    .env("PGHOST", "127.0.0.1")
    .env("PGPORT", server.port("db").to_string())
    .env("PGUSER", "ci")
    .env("PGPASSWORD", "hush");
    run_to_the_end(&mut test).passed();

    let databases_of_user = "SELECT datname FROM pg_database WHERE datdba = 'ci'::regrole";
    assert_eq!(server.sql(databases_of_user).await?, "precious");
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn no_password_of_a_server_reaches_a_bundle() -> peer::Result {
    needs_redis();
    let server = start_existing_server().await?;
    server
        .sql(r#"CREATE USER ci CREATEDB PASSWORD 'QzXj/"@'"#)
        .await?;

    let folder = Folder::new();
    let own_password_file = priv_dir()?.join("password");
    let mut test = dumping(subject_without_limit!("careless_service"), &folder);
    test.env("PEER_POSTGRES_URL", url_of(&server, "ci", "QzXj%2f%22@"))
        .env("OWN_PASSWORD_FILE", &own_password_file)
        .env("REDIS_USER_PASSWORD", "QzXj-app")
        .env("REDIS_PASSWORD", "QzXj\"é");

    let output = run_to_the_end(&mut test).failed().text();
    says(
        &output,
        &["--database-url postgres://ci:***@127.0.0.1", " *** ***"],
    );
    fs::write(folder.path("output"), output)?;

    let own_password = fs::read_to_string(own_password_file)?;
    let files = below(&folder.path(""));
    assert!(files.iter().any(|file| file.ends_with("redis.conf")));
    for file in files {
        let bytes = fs::read(&file)?;
        for password in ["QzXj", &own_password] {
            let position = peer_base::os::find_bytes(&bytes, password.as_bytes());
            assert_eq!(position, None, "{}", file.display());
        }
    }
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
    let service_file = directory(&[("services", &service)]).join("services");

    let mut test = subject_without_limit!("with_a_service_file");
    test.env(
        "PEER_POSTGRES_URL",
        "postgres://?service=tests&application_name=shop",
    )
    .env("PGSERVICEFILE", service_file)
    .env("PGPASSWORD", "hush")
    .env("PGOPTIONS", "-c work_mem=7MB")
    .env("PORT", port);
    run_to_the_end(&mut test)
        .passed()
        .says(&["`_sqlx_migrations`"]);

    test.env("PGSSLMODE", "require");
    run_to_the_end(&mut test)
        .failed()
        .says(&["SSL was required"]);
    Ok(())
}
