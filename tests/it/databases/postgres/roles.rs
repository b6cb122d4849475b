//! The option `owner`, and the notes about policies and about changes of roles.

use peer::prelude::*;
use peer::servers::{ErrorKind, Postgres, Server};
use support::dumps::{below, dumping};
use support::installed::installed;
use support::*;

use super::tools::psql;
use super::{directory, kill_self, postgres, whole_run};

/// A table that shows only the rows of tenant 1, and has no policy for inserts.
const NOTES: &str = "
    CREATE TABLE notes AS SELECT generate_series(1, 2) AS tenant;
    CREATE POLICY own ON notes FOR SELECT USING (tenant = 1);
    ALTER TABLE notes ENABLE ROW LEVEL SECURITY;";
const FORCE: &str = "ALTER TABLE notes FORCE ROW LEVEL SECURITY;";
const INSERT: &str = "INSERT INTO notes VALUES (1)";

/// A part of the note about policies that do not apply.
const BYPASSED: &str = "the row level security of `notes` does not apply";

fn with_sql(builder: Postgres, sql: &str) -> Postgres {
    builder.migrations(directory(&[("1.sql", sql)]))
}

fn migrate(url: &str) {
    run(psql(&format!("{NOTES}{FORCE}")).arg(url)).passed();
}

#[peer_test(strict)]
async fn policies_apply_to_the_owner() -> peer::Result {
    let schema = format!("{NOTES}{FORCE}");
    let captured = schema.clone();
    let for_each_test = move |url: &str| drop(run(psql(&captured).arg(url)).passed());
    let builders = [
        with_sql(postgres(), &schema),
        postgres().migrate_with(migrate),
        postgres().migrate_with(psql(&schema)),
        postgres().migrate_with(for_each_test),
    ];

    for builder in builders {
        let db = builder.clone().owner("app").database().await?;
        assert_eq!(db.user(), "app");
        says(db.url(), &["//app:"]);
        assert_eq!(db.sql("SELECT session_user; TABLE notes").await?, "app\n1");
        says(db.sql(INSERT).await.unwrap_err(), &["row-level security"]);
        assert_eq!(db.as_superuser().sql("TABLE notes").await?, "1\n2");
        db.sql("CREATE SCHEMA own; DROP TABLE notes").await?;

        // The same steps without the option have their own template.
        let db = builder.database().await?;
        db.sql(INSERT).await?;
        let owner = db.sql("SELECT tableowner FROM pg_tables WHERE tablename = 'notes'");
        assert_eq!(owner.await?, "postgres");
    }
    Ok(())
}

#[peer_test(strict)]
async fn an_own_server_has_the_owner_too() -> peer::Result {
    let name = "O'Neil \"app\"";
    let server = postgres().migrate_with(migrate).owner(name).start().await?;
    server.kill().await?;
    server.restart().await?;

    assert_eq!(server.sql("SELECT user").await?, name);
    says(
        server.sql(INSERT).await.unwrap_err(),
        &["row-level security"],
    );
    assert_eq!(server.as_superuser().sql("TABLE notes").await?, "1\n2");
    server.sql("CREATE SCHEMA own").await?;
    Ok(())
}

#[peer_test(strict)]
async fn only_the_marked_steps_run_as_the_superuser() -> peer::Result {
    let extension = "CREATE EXTENSION dblink";
    let refused = with_sql(postgres().owner("app"), extension).database();
    says(
        refused.await.unwrap_err(),
        &["`.as_superuser()`", "IF NOT EXISTS"],
    );

    let rows = directory(&[("rows.sql", INSERT)]);
    let builder = with_sql(postgres().owner("app"), extension)
        .as_superuser()
        .migrate_with(psql("CREATE EXTENSION IF NOT EXISTS dblink"))
        .migrate_with(migrate)
        .fixtures([rows]);
    let refused = builder.clone().database().await.unwrap_err();
    says(refused, &["row-level security", "`.as_superuser()`"]);

    let db = builder.as_superuser().database().await?;
    assert_eq!(db.sql("TABLE notes").await?, "1\n1");
    db.sql("DROP TABLE notes").await?;
    Ok(())
}

#[peer_test(strict)]
async fn the_grants_of_a_superuser_decide() -> peer::Result {
    let schema = format!(
        "{NOTES} GRANT SELECT ON notes TO app; REVOKE ALL ON DATABASE :DBNAME FROM PUBLIC;
         REVOKE TEMPORARY ON DATABASE :DBNAME FROM app"
    );
    let builder = with_sql(postgres().owner("app"), &schema).as_superuser();
    let db = builder.database().await?;

    assert_eq!(db.sql("TABLE notes").await?, "1");
    for sql in [
        "DELETE FROM notes",
        "CREATE TEMP TABLE t ()",
        "SET ROLE postgres",
    ] {
        says(db.sql(sql).await.unwrap_err(), &["permission denied"]);
    }
    Ok(())
}

#[peer_test]
async fn a_wrong_use_is_refused() {
    let error = postgres().as_superuser().database().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidInput);

    let superuser = postgres().owner("postgres");
    says(
        superuser.clone().database().await.unwrap_err(),
        &["is a superuser"],
    );
    says(superuser.start().await.unwrap_err(), &["is a superuser"]);

    let creates_owner = with_sql(postgres().owner("app"), "CREATE ROLE app").as_superuser();
    let error = creates_owner.database().await.unwrap_err();
    says(error, &["the option `owner` creates this role"]);
}

/// Applies `SQL` in the way that `WAY` names, twice, and ends as `END` says.
#[peer_test(strict)]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    let sql = variable("SQL");
    let mut builder = postgres();
    if let Ok(owner) = std::env::var("OWNER") {
        builder = builder.owner(owner);
    }
    let with_files = with_sql(builder.clone(), &sql).fixtures([directory(&[("a.sql", "")])]);

    for _ in 0..2 {
        let sql = sql.clone();
        match &*variable("WAY") {
            "files" => drop(with_files.clone().database().await?),
            "server" => drop(with_files.clone().start().await?),
            "closure" => {
                let tool = move |url: &str| drop(run(psql(&sql).arg(url)).passed());
                builder.clone().migrate_with(tool).database().await?;
            }
            "template" => {
                let db = builder.clone().database().await?;
                db.sql(sql).await?;
                db.into_template().await?;
            }
            _ => drop(builder.clone().database().await?.sql(sql).await?),
        }
    }

    match &*variable("END") {
        "fails" => return Err("on purpose".into()),
        "killed" => kill_self(),
        _ => {}
    }
    Ok(())
}

fn driven_with(way: &str, sql: &str) -> std::process::Command {
    installed("initdb", "postgresql");
    let mut test = driven!("driven", unhurried);
    test.envs([("WAY", way), ("SQL", sql), ("END", "passes")]);
    test
}

#[peer_test(timetrap = "off")]
async fn policies_that_do_not_apply_get_one_note() {
    let forced = format!("{NOTES}{FORCE}");
    for way in ["files", "server", "closure", "template", "in the test"] {
        let text = whole_run(&mut driven_with(way, &forced)).passed().text();
        assert_eq!(text.matches(BYPASSED).count(), 1, "{way}: {text}");
        says(text, &[".owner("]);
    }

    let not_forced = whole_run(driven_with("files", NOTES).env("OWNER", "app"));
    not_forced
        .passed()
        .says(&[BYPASSED, "`FORCE ROW LEVEL SECURITY`"]);

    let applies = whole_run(driven_with("files", &forced).env("OWNER", "app"));
    let text = applies.passed().text();
    assert!(!text.contains("peer: "), "{text}");
}

#[peer_test(timetrap = "off")]
async fn a_check_of_policies_that_cannot_run_gets_a_note_unless_the_database_is_closed() {
    const UNCHECKED: &str = "cannot check whether row level security applies";

    let mut locked_out = driven_with(
        "in the test",
        "REVOKE CONNECT ON DATABASE :DBNAME FROM PUBLIC, app",
    );
    whole_run(locked_out.env("OWNER", "app"))
        .passed()
        .says(&[UNCHECKED]);

    for closes in [
        "DROP DATABASE :own",
        "ALTER DATABASE :own ALLOW_CONNECTIONS false",
    ] {
        let sql = format!("\\set own :DBNAME\n\\connect postgres\n{closes}");
        let text = whole_run(&mut driven_with("in the test", &sql))
            .passed()
            .text();
        assert!(!text.contains(UNCHECKED), "{text}");
    }
}

#[peer_test(timetrap = "off")]
async fn a_change_of_a_role_gets_one_note() {
    let sql = "ALTER ROLE CURRENT_USER SET search_path = app";
    for way in ["files", "closure", "template", "in the test"] {
        let text = whole_run(&mut driven_with(way, sql)).passed().text();
        let note = "the setting `search_path` of the role `postgres` changed";
        assert_eq!(text.matches(note).count(), 1, "{way}: {text}");
    }

    let mut new_password = driven_with("files", "ALTER ROLE app PASSWORD 'other'");
    let locked_out = whole_run(new_password.env("OWNER", "app")).failed();
    locked_out.says(&["the password of the role `app` changed"]);

    let confined = "ALTER ROLE CURRENT_USER IN DATABASE :DBNAME SET search_path = app; \
                    CREATE ROLE readers";
    let text = whole_run(&mut driven_with("files", confined))
        .passed()
        .text();
    assert!(!text.contains("peer: "), "{text}");
}

#[peer_test(timetrap = "off")]
async fn a_failure_names_the_settings_that_an_earlier_run_gave_its_role() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    let folder = Folder::new();
    let run = |way: &str, sql: &str| {
        let mut test = dumping(driven_with(way, sql), &folder);
        whole_run(test.env("PEER_POSTGRES_URL", server.url()))
    };
    let hint = "`ALTER ROLE` has set `search_path` for the role `postgres`";

    let unrelated = run("in the test", "typo").failed().text();
    assert!(!unrelated.contains("ALTER ROLE"), "{unrelated}");

    run("files", "ALTER ROLE CURRENT_USER SET search_path = app").passed();
    for way in ["files", "in the test"] {
        run(way, "CREATE TABLE users ()").failed().says(&[hint]);
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_dump_has_the_rows_that_a_policy_hides() -> peer::Result {
    let folder = Folder::new();
    let mut test = dumping(driven_with("files", &format!("{NOTES}{FORCE}")), &folder);
    whole_run(test.envs([("OWNER", "app"), ("END", "fails")])).failed();

    let files = below(&folder.path(""));
    let dump = files
        .iter()
        .find(|it| it.to_string_lossy().contains("/dump-"));
    says(std::fs::read_to_string(dump.unwrap())?, &["\n1\n2\n"]);
    Ok(())
}

/// Lists the roles that are not built in, and the number of databases of tests.
async fn leftovers(server: &Server) -> String {
    let query = "SELECT rolname FROM pg_roles WHERE oid >= 16384 ORDER BY 1;
                 SELECT count(*) FROM pg_database WHERE datname ~ '^peer_'";
    server.sql(query).await.unwrap().replace('\n', " ")
}

#[peer_test(timetrap = "off")]
async fn on_an_existing_server_only_the_role_of_peer_is_dropped() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    server
        .sql(
            "CREATE USER ci CREATEDB CREATEROLE PASSWORD 'hu''sh';
             CREATE USER lookalike PASSWORD 'hu''sh' ROLE ci;
             COMMENT ON ROLE lookalike IS 'created by peer, and dropped after its last test: app';
             CREATE USER locked PASSWORD 'other'",
        )
        .await?;
    let url = format!("postgres://ci:hu'sh@127.0.0.1:{}", server.port("db"));
    let forced = format!("{NOTES}{FORCE}");
    let run = |url: &str, owner: &str, end: &str| {
        let mut test = driven_with("files", &forced);
        whole_run(test.envs([("PEER_POSTGRES_URL", url), ("OWNER", owner), ("END", end)]))
    };

    for owner in ["app", "lookalike", "ci"] {
        let text = run(&url, owner, "passes").passed().text();
        assert!(!text.contains("peer: "), "{text}");
        assert_eq!(leftovers(&server).await, "ci locked lookalike 0");
    }

    let refused = run(&url, "locked", "passes").failed();
    refused.says(&["the role `locked`", "changes no existing role"]);
    assert!(!refused.text().contains("another run has created"));
    assert_eq!(leftovers(&server).await, "ci locked lookalike 0");

    // The databases of another user's failed test keep the role, until that user runs again.
    run(&url, "app", "fails").failed();
    let other_password = run(server.url(), "app", "passes").failed();
    other_password.says(&["another run has created `app`", "databases `peer_"]);
    run(server.url(), "other", "passes").passed();
    assert_eq!(leftovers(&server).await, "app ci locked lookalike 2");
    run(&url, "killed", "killed");
    assert_eq!(leftovers(&server).await, "ci killed locked lookalike 2");
    run(&url, "ci", "passes").passed();
    assert_eq!(leftovers(&server).await, "ci locked lookalike 0");
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_with_hidden_rows() -> peer::Result {
    let db = postgres()
        .owner("app")
        .migrate_with(migrate)
        .database()
        .await?;
    let hidden = "SELECT count(*) FROM notes WHERE tenant = 2";
    assert_eq!(db.sql(hidden).await?, "0");
    assert_eq!(db.as_superuser().sql(hidden).await?, "1");
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven_as_another_role() -> peer::Result {
    let builder = postgres().owner("app").migrate_with(migrate);
    let db = builder.database().await?.as_superuser();
    assert_eq!(db.sql("TABLE notes").await?, "1\n2");
    assert_eq!(db.sql("SET ROLE app; TABLE notes").await?, "1");

    let refused = db.sql(format!("SET ROLE app; {INSERT}")).await.unwrap_err();
    says(&refused, &["violates row-level security"]);
    assert!(!refused.to_string().contains("name a superuser"));
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn on_an_existing_server_policies_apply_to_the_role_that_a_superuser_sets() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    server
        .sql("CREATE USER bypasses CREATEDB CREATEROLE BYPASSRLS PASSWORD 'hush'")
        .await?;
    let of_bypasser = format!("postgres://bypasses:hush@127.0.0.1:{}", server.port("db"));

    for url in [server.url(), &of_bypasser] {
        let mut test = driven!("driven_as_another_role", unhurried);
        whole_run(test.env("PEER_POSTGRES_URL", url)).passed();
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_new_membership_of_the_user_of_an_existing_server_gets_a_note() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    server
        .sql("CREATE USER ci CREATEDB CREATEROLE PASSWORD 'hush'")
        .await?;
    let url = format!("postgres://ci:hush@127.0.0.1:{}", server.port("db"));
    let run = |sql: &str| {
        let mut test = driven_with("files", sql);
        whole_run(test.env("PEER_POSTGRES_URL", &url)).passed()
    };

    let text = run("CREATE ROLE reporting").text();
    assert!(!text.contains("peer: "), "{text}");
    run("GRANT reporting TO CURRENT_USER")
        .says(&["the membership in `reporting` of the role `ci`"]);
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_user_with_too_few_rights_fails_the_test_and_leaves_nothing() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    server
        .sql(
            "CREATE USER ordinary CREATEDB CREATEROLE PASSWORD 'hush';
             CREATE USER no_roles CREATEDB PASSWORD 'hush';
             CREATE USER no_inherit CREATEDB CREATEROLE NOINHERIT PASSWORD 'hush'",
        )
        .await?;
    let before = leftovers(&server).await;
    let run = |url: &str| {
        let mut test = driven!("driven_with_hidden_rows", unhurried);
        whole_run(test.env("PEER_POSTGRES_URL", url))
    };
    let url_of = |user: &str| format!("postgres://{user}:hush@127.0.0.1:{}", server.port("db"));

    run(server.url()).passed();
    run(&url_of("no_roles"))
        .failed()
        .says(&["lacks `CREATEROLE`"]);
    run(&url_of("no_inherit")).failed().says(&["`INHERIT`"]);
    assert_eq!(leftovers(&server).await, before);

    let cannot_see = run(&url_of("ordinary")).failed();
    cannot_see.says(&[
        "would be affected by row-level security",
        "name a superuser",
    ]);
    assert!(!server.output().join("\n").contains("hush"));
    Ok(())
}
