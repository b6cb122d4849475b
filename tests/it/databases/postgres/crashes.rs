//! Databases on the run's PostgreSQL.

use std::sync::Mutex;

use peer::prelude::*;
use peer::servers::{Database, Template};
use support::installed::installed;
use support::*;

use super::{directory, postgres, whole_run};

/// Opens a connection that outlives the scope of the caller, and ends when the server closes it.
pub(super) async fn connect(db: &Database) -> peer::Result {
    let sleeper = serde_json::from_value::<Database>(serde_json::to_value(db)?)?;
    std::thread::spawn(move || peer::block_on(sleeper.sql("SELECT pg_sleep(500)")));
    let query = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event \
                 = 'PgSleep'";
    eventually(DEADLINE, || async {
        db.sql(query).await.map(|rows| rows == "1")
    })
    .await?;
    Ok(())
}

#[peer::shared(timetrap = "5m")]
pub(super) async fn schema() -> peer::Result<Template> {
    let db = peer::servers::postgres().database().await?;
    db.sql(r#"CREATE SCHEMA "a, b"; CREATE TABLE "a, b".orders (id int PRIMARY KEY)"#)
        .await?;
    db.sql(format!(
        r#"ALTER DATABASE {} SET search_path = public, "a, b""#,
        db.name()
    ))
    .await?;
    connect(&db).await?;
    Ok(db.into_template().await?)
}

#[peer::shared(timetrap = "5m")]
async fn common() -> peer::Result<Database> {
    Ok(postgres().database().await?)
}

#[peer_test]
async fn copies_of_a_template_are_isolated() -> peer::Result {
    installed("initdb", "postgresql");
    for _ in 0..2 {
        let db = tokio::spawn(async { peer::Result::<_>::Ok(schema().await?.database().await?) })
            .await??;
        says(db.name(), &["peer_", "copies_of_a_template_are_isolated"]);
        assert_eq!(
            db.sql("INSERT INTO orders VALUES (1); SELECT id, 'é' FROM orders")
                .await?,
            "1|é"
        );
        assert!(!format!("{db:?}").contains(db.password()));
    }
    Ok(())
}

#[peer_test]
async fn a_shared_function_returns_one_database() -> peer::Result {
    common()
        .await?
        .sql("CREATE TABLE IF NOT EXISTS marks AS SELECT 7")
        .await?;
    says(
        common().await?.into_template().await.unwrap_err(),
        &["other tests may use"],
    );
    assert_eq!(common().await?.sql("TABLE marks").await?, "7");
    Ok(())
}

#[peer_test]
async fn a_dump_is_a_migration_on_the_same_server() -> peer::Result {
    let db = postgres().database().await?;
    db.sql("CREATE TABLE notes AS SELECT 'größe' AS note")
        .await?;
    let dump = run(command(installed("pg_dump", "postgresql")).arg(db.url()))
        .passed()
        .stdout;
    let files = directory(&[
        ("dump.sql", &dump.replace('\n', "\r\n")),
        ("a.sql", "INSERT INTO notes VALUES ('b')"),
    ]);
    let copy = postgres()
        .version(12..)
        .migrations(files.join("dump.sql"))
        .migrations(files.join("a.sql"));
    let copy = copy.database().await?;
    assert_eq!(
        (copy.sql("TABLE notes").await?.as_str(), copy.port()),
        ("größe\nb", db.port())
    );
    Ok(())
}

#[peer_test]
async fn only_the_own_rules_of_a_suite_admit_clients_without_a_password() -> peer::Result {
    let log_in = |db: &Database| {
        let url = db.url().replace(db.password(), "wrong");
        run(command(installed("psql", "postgresql")).args(["-Xwc", "", &url]))
    };
    log_in(&postgres().database().await?).says(&["password authentication failed"]);
    let files = directory(&[("pg_hba.conf", "host all all 127.0.0.1/32 trust\n")]);
    let db = postgres()
        .files([files.join("pg_hba.conf")])
        .setting("shop.motto", "it's a-b=c")
        .database()
        .await?;
    log_in(&db).passed();
    assert_eq!(db.sql("SHOW shop.motto").await?, "it's a-b=c");
    let mode = "CREATE TABLE m (m int); COPY m FROM PROGRAM 'stat -c %a pg_hba.conf'; TABLE m";
    assert_eq!(db.sql(mode).await?, "600");
    Ok(())
}

#[peer_test]
async fn mistakes_are_named() {
    for (builder, expected) in [
        (
            postgres().version(99),
            &[
                "version 99",
                "postgres` has version",
                "apt-get install postgresql-99",
            ][..],
        ),
        (
            postgres().migrations("nowhere"),
            &["`migrations`", "/nowhere"],
        ),
        (
            postgres().migrations(directory(&[])),
            &["has no migrations"],
        ),
        (
            postgres().migrations(directory(&[("1.sql", "typo"), ("2.sql", r"\c app")])),
            &["2.sql", r"`\connect`"],
        ),
        (
            postgres().setting("Listen-Addresses", "localhost"),
            &["`listen_addresses` is refused"],
        ),
        (
            postgres().setting("work_men", 1),
            &["unrecognized configuration parameter"],
        ),
        (postgres().options(|it| it), &["`options`", "`start()`"]),
    ] {
        says(builder.database().await.unwrap_err(), expected);
    }
}

#[peer_test(retries = 1)]
#[ignore = "run by another test"]
async fn driven_1_retry() -> peer::Result {
    static FIRST: Mutex<bool> = Mutex::new(true);
    postgres()
        .database()
        .await?
        .sql("CREATE TABLE once ()")
        .await?;
    let is_first = std::mem::take(&mut *FIRST.lock().unwrap());
    if is_first {
        Err("the first attempt fails".into())
    } else {
        Ok(())
    }
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_2_broken() -> peer::Result {
    Ok(postgres()
        .migrations(variable("MIGRATIONS"))
        .database()
        .await
        .map(drop)?)
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_3_broken() -> peer::Result {
    Ok(postgres()
        .migrations(variable("MIGRATIONS"))
        .database()
        .await
        .map(drop)?)
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_4_crash() -> peer::Result {
    let db = schema().await?.database().await?;
    let postmaster = db
        .sql(r"SELECT split_part(pg_read_file('postmaster.pid'), E'\n', 1)")
        .await?
        .parse()?;
    db.sql("TABLE missing").await.unwrap_err();
    db.sql("COPY (SELECT) TO PROGRAM 'kill -KILL $PPID'")
        .await
        .unwrap_err();
    ended(postmaster).await;
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn reports_explain_failures() {
    installed("initdb", "postgresql");
    let mut tests = driven!("driven_1_retry", unhurried);
    tests.args(
        ["driven_2_broken", "driven_3_broken", "driven_4_crash"]
            .map(|it| test_name(module_path!(), it)),
    );
    let ran = whole_run(tests.env(
        "MIGRATIONS",
        directory(&[("7_bad.sql", "SELECT 1;\nTABLE typo;")]),
    ))
    .failed();
    ran.says(&[
        "1 passed; 3 failed",
        "7_bad.sql` failed",
        "the whole error is in",
        "terminated by signal 9",
    ]);
    assert_eq!(
        ran.text()
            .matches(r#"line 2: ERROR:  42P01: relation "typo""#)
            .count(),
        1,
        "{}",
        ran.text()
    );
    runs::assert_has_line(
        &ran.text().replace('_', " "),
        &["driven 4 crash", r#"relation "missing""#],
    );
}

#[peer_test]
async fn a_migration_loses_its_transaction_only_if_the_server_objects() -> peer::Result {
    let files = directory(&[
        ("1.sql", "CREATE TYPE e AS ENUM (); CREATE TABLE t (a e)"),
        (
            "2.sql",
            "ALTER TYPE e ADD VALUE 'a'; REINDEX TABLE t; LOCK t",
        ),
        (
            "3.sql",
            "ALTER TYPE e ADD VALUE 'b'; INSERT INTO t VALUES ('b')",
        ),
        (
            "4.sql",
            "INSERT INTO t VALUES ('a'); DO $$ BEGIN COMMIT; END $$",
        ),
        ("5.sql", "VACUUM t"),
    ]);
    assert_eq!(
        postgres()
            .migrations(files)
            .database()
            .await?
            .sql("TABLE t")
            .await?,
        "b\na"
    );
    Ok(())
}

#[peer_test]
async fn a_copy_has_the_rights_and_settings_of_its_template() -> peer::Result {
    let sql = "CREATE TEXT SEARCH CONFIGURATION fr (COPY = french);
        ALTER DATABASE :DBNAME SET default_text_search_config = 'public.fr';
        ALTER DATABASE :DBNAME SET role = pg_monitor;
        REVOKE CONNECT ON DATABASE :DBNAME FROM PUBLIC;
        GRANT CREATE ON DATABASE :DBNAME TO pg_monitor WITH GRANT OPTION";
    let db = postgres()
        .migrations(directory(&[("1.sql", sql)]))
        .database()
        .await?;
    assert_eq!(
        db.sql("SELECT current_user, get_current_ts_config()")
            .await?,
        "pg_monitor|fr"
    );
    let rights = "SELECT has_database_privilege(:'DBNAME', unnest('{CONNECT,TEMP,CREATE WITH GRANT \
                  OPTION}'::text[]))";
    assert_eq!(db.sql(rights).await?, "f\nt\nt");
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_last_act() -> peer::Result {
    let kill = format!(
        "COPY (SELECT) TO PROGRAM 'kill -{} $PPID'",
        variable("SIGNAL")
    );
    match &*variable("SERVER") {
        "own" => drop(postgres().start().await?.sql(kill).await),
        _ => drop(postgres().database().await?.sql(kill).await),
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_crash_of_a_backend_as_the_last_act_fails_the_test() {
    installed("initdb", "postgresql");
    // The server then exits only after it has given up on a stopped child.
    let slowly =
        r#"STOP $(p=$(head -1 postmaster.pid); cut -d" " -f1 /proc/$p/task/$p/children); kill -"#;
    let cases = [
        ("shared", "", 9),
        ("shared", "", 11),
        ("shared", slowly, 9),
        ("shared", slowly, 11),
        ("own", slowly, 9),
    ];
    for (server, before, signal) in cases {
        let mut test = driven!("driven_last_act", unhurried);
        let ran = whole_run(
            test.env("SERVER", server)
                .env("SIGNAL", format!("{before}{signal}")),
        )
        .failed();
        ran.says(&[
            "0 passed; 1 failed",
            &format!("terminated by signal {signal}"),
        ]);
    }
}

#[peer_test]
#[ignore = "run by another test"]
fn driven_neighbours() -> peer::Result {
    let miss = |table: &str| {
        peer::block_on(async {
            postgres()
                .database()
                .await?
                .sql(format!("TABLE\n{table}"))
                .await
        })
    };
    miss("mine").unwrap_err();
    peer::scenario("neighbour", DEADLINE, move || {
        miss("theirs").map_or(Ok(()), Err)
    })
    .into_result()?;
    Err("a wrong order".into())
}

#[peer_test(timetrap = "off")]
async fn a_report_has_no_error_of_another_test() {
    installed("initdb", "postgresql");
    let ran =
        whole_run(driven!("driven_neighbours", unhurried).env("PEER_FULL_REPORT", "1")).failed();
    ran.says(&["a wrong order", r#"relation "mine""#]);
    assert!(
        !ran.text().contains("theirs") && !ran.text().contains("\ninitdb-"),
        "{}",
        ran.text()
    );
}
