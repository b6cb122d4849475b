//! The notes about policies and about changes of roles, and the roles on an existing server.

use std::fs;
use std::process::Command;

use peer::prelude::*;
use peer::servers::Server;
use support::databases::{FORCE_POLICY, NOTES, needs_postgres};
use support::dumps::{below, dumping};
use support::{Folder, says};

use crate::databases::postgres::{assert_no_note, start_existing_server, url_of};
use crate::databases::{run_to_the_end, subject_without_limit};

/// A part of the note about policies that do not apply.
const BYPASSED: &str = "the row level security of `notes` does not apply";

/// A test that applies `sql` in this way, and passes unless `END` is changed.
fn test_applying(way: &str, sql: &str) -> Command {
    needs_postgres();
    let mut test = subject_without_limit!("applies_a_statement");
    test.envs([("WAY", way), ("SQL", sql), ("END", "passes")]);
    test
}

#[peer_test(timetrap = "off")]
async fn policies_that_do_not_apply_get_one_note() {
    let forced = format!("{NOTES}{FORCE_POLICY}");
    for way in ["files", "server", "closure", "template", "in the test"] {
        let text = run_to_the_end(&mut test_applying(way, &forced))
            .passed()
            .text();
        assert_eq!(text.matches(BYPASSED).count(), 1, "{way}: {text}");
        says(text, &[".owner("]);
    }

    let not_forced = run_to_the_end(test_applying("files", NOTES).env("OWNER", "app"));
    not_forced
        .passed()
        .says(&[BYPASSED, "`FORCE ROW LEVEL SECURITY`"]);

    let applies = run_to_the_end(test_applying("files", &forced).env("OWNER", "app"));
    assert_no_note(&applies.passed());
}

#[peer_test(timetrap = "off")]
async fn a_check_of_policies_that_cannot_run_gets_a_note_unless_the_database_is_closed() {
    const UNCHECKED: &str = "cannot check whether row level security applies";

    let mut locked_out = test_applying(
        "in the test",
        "REVOKE CONNECT ON DATABASE :DBNAME FROM PUBLIC, app",
    );
    run_to_the_end(locked_out.env("OWNER", "app"))
        .passed()
        .says(&[UNCHECKED]);

    for closing_statement in [
        "DROP DATABASE :own",
        "ALTER DATABASE :own ALLOW_CONNECTIONS false",
    ] {
        let sql = format!("\\set own :DBNAME\n\\connect postgres\n{closing_statement}");
        let text = run_to_the_end(&mut test_applying("in the test", &sql))
            .passed()
            .text();
        assert!(!text.contains(UNCHECKED), "{text}");
    }
}

#[peer_test(timetrap = "off")]
async fn a_change_of_a_role_gets_one_note() {
    let sql = "ALTER ROLE CURRENT_USER SET search_path = app";
    for way in ["files", "closure", "template", "in the test"] {
        let text = run_to_the_end(&mut test_applying(way, sql)).passed().text();
        let note = "the setting `search_path` of the role `postgres` changed";
        assert_eq!(text.matches(note).count(), 1, "{way}: {text}");
    }

    let mut new_password = test_applying("files", "ALTER ROLE app PASSWORD 'other'");
    let locked_out = run_to_the_end(new_password.env("OWNER", "app")).failed();
    locked_out.says(&["the password of the role `app` changed"]);

    let confined = "ALTER ROLE CURRENT_USER IN DATABASE :DBNAME SET search_path = app; \
                    CREATE ROLE readers";
    assert_no_note(&run_to_the_end(&mut test_applying("files", confined)).passed());
}

#[peer_test(timetrap = "off")]
async fn a_failure_names_the_settings_that_an_earlier_run_gave_its_role() -> peer::Result {
    let server = start_existing_server().await?;
    let folder = Folder::new();
    let run_test = |way: &str, sql: &str| {
        let mut test = dumping(test_applying(way, sql), &folder);
        run_to_the_end(test.env("PEER_POSTGRES_URL", server.url()))
    };
    let hint = "`ALTER ROLE` has set `search_path` for the role `postgres`";

    let unrelated = run_test("in the test", "typo").failed().text();
    assert!(!unrelated.contains("ALTER ROLE"), "{unrelated}");

    run_test("files", "ALTER ROLE CURRENT_USER SET search_path = app").passed();
    for way in ["files", "in the test"] {
        run_test(way, "CREATE TABLE users ()")
            .failed()
            .says(&[hint]);
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_dump_has_the_rows_that_a_policy_hides() -> peer::Result {
    let folder = Folder::new();
    let mut test = dumping(
        test_applying("files", &format!("{NOTES}{FORCE_POLICY}")),
        &folder,
    );
    run_to_the_end(test.envs([("OWNER", "app"), ("END", "fails")])).failed();

    let files = below(&folder.path(""));
    let dump = files
        .iter()
        .find(|file| file.to_string_lossy().contains("/dump-"));
    says(fs::read_to_string(dump.unwrap())?, &["\n1\n2\n"]);
    Ok(())
}

/// Asserts which roles the server has besides the built-in ones, and how many databases of tests.
async fn assert_leftovers(server: &Server, roles: &[&str], databases: usize) {
    let role_query = "SELECT rolname FROM pg_roles WHERE oid >= 16384 ORDER BY 1";
    assert_eq!(server.sql(role_query).await.unwrap(), roles.join("\n"));

    let count_query = "SELECT count(*) FROM pg_database WHERE datname ~ '^peer_'";
    assert_eq!(
        server.sql(count_query).await.unwrap(),
        databases.to_string()
    );
}

#[peer_test(timetrap = "off")]
async fn on_an_existing_server_only_the_role_of_peer_is_dropped() -> peer::Result {
    let server = start_existing_server().await?;
    server
        .sql(
            "CREATE USER ci CREATEDB CREATEROLE PASSWORD 'hu''sh';
             CREATE USER lookalike PASSWORD 'hu''sh' ROLE ci;
             COMMENT ON ROLE lookalike IS 'created by peer, and dropped after its last test: app';
             CREATE USER locked PASSWORD 'other'",
        )
        .await?;
    let url = url_of(&server, "ci", "hu'sh");
    let forced = format!("{NOTES}{FORCE_POLICY}");
    let run_test = |url: &str, owner: &str, end: &str| {
        let mut test = test_applying("files", &forced);
        run_to_the_end(test.envs([("PEER_POSTGRES_URL", url), ("OWNER", owner), ("END", end)]))
    };

    for owner in ["app", "lookalike", "ci"] {
        assert_no_note(&run_test(&url, owner, "passes").passed());
        assert_leftovers(&server, &["ci", "locked", "lookalike"], 0).await;
    }

    let refused = run_test(&url, "locked", "passes").failed();
    refused.says(&["the role `locked`", "changes no existing role"]);
    assert!(!refused.text().contains("another run has created"));
    assert_leftovers(&server, &["ci", "locked", "lookalike"], 0).await;

    // The databases of another user's failed test keep the role, until that user runs again.
    run_test(&url, "app", "fails").failed();
    let other_password = run_test(server.url(), "app", "passes").failed();
    other_password.says(&["another run has created `app`", "databases `peer_"]);
    run_test(server.url(), "other", "passes").passed();
    assert_leftovers(&server, &["app", "ci", "locked", "lookalike"], 2).await;

    run_test(&url, "killed", "killed");
    assert_leftovers(&server, &["ci", "killed", "locked", "lookalike"], 2).await;

    run_test(&url, "ci", "passes").passed();
    assert_leftovers(&server, &["ci", "locked", "lookalike"], 0).await;
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn on_an_existing_server_policies_apply_to_the_role_that_a_superuser_sets() -> peer::Result {
    let server = start_existing_server().await?;
    server
        .sql("CREATE USER bypasses CREATEDB CREATEROLE BYPASSRLS PASSWORD 'hush'")
        .await?;
    let bypassing_url = url_of(&server, "bypasses", "hush");

    for url in [server.url(), &bypassing_url] {
        let mut test = subject_without_limit!("sets_the_role_of_the_owner");
        run_to_the_end(test.env("PEER_POSTGRES_URL", url)).passed();
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_new_membership_of_the_user_of_an_existing_server_gets_a_note() -> peer::Result {
    let server = start_existing_server().await?;
    server
        .sql("CREATE USER ci CREATEDB CREATEROLE PASSWORD 'hush'")
        .await?;
    let url = url_of(&server, "ci", "hush");
    let run_test = |sql: &str| {
        let mut test = test_applying("files", sql);
        run_to_the_end(test.env("PEER_POSTGRES_URL", &url)).passed()
    };

    assert_no_note(&run_test("CREATE ROLE reporting"));
    run_test("GRANT reporting TO CURRENT_USER")
        .says(&["the membership in `reporting` of the role `ci`"]);
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_user_with_too_few_rights_fails_the_test_and_leaves_nothing() -> peer::Result {
    let server = start_existing_server().await?;
    server
        .sql(
            "CREATE USER ordinary CREATEDB CREATEROLE PASSWORD 'hush';
             CREATE USER no_roles CREATEDB PASSWORD 'hush';
             CREATE USER no_inherit CREATEDB CREATEROLE NOINHERIT PASSWORD 'hush'",
        )
        .await?;
    let run_test = |url: &str| {
        let mut test = subject_without_limit!("reads_hidden_rows_as_the_superuser");
        run_to_the_end(test.env("PEER_POSTGRES_URL", url))
    };

    run_test(server.url()).passed();
    run_test(&url_of(&server, "no_roles", "hush"))
        .failed()
        .says(&["lacks `CREATEROLE`"]);
    run_test(&url_of(&server, "no_inherit", "hush"))
        .failed()
        .says(&["`INHERIT`"]);
    assert_leftovers(&server, &["no_inherit", "no_roles", "ordinary"], 0).await;

    let cannot_see = run_test(&url_of(&server, "ordinary", "hush")).failed();
    cannot_see.says(&[
        "would be affected by row-level security",
        "name a superuser",
    ]);
    assert!(!server.output().join("\n").contains("hush"));
    Ok(())
}
