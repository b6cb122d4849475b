//! Rows between two migration steps.

use peer::prelude::*;
use support::installed::installed;
use support::*;

use super::tools::psql;
use super::{directory, postgres, whole_run};

const CREATE: &str = "CREATE TABLE users (name text)";
const ROWS: &str = "INSERT INTO users VALUES ('ada'), ('bob')";
const BACKFILL: &str = "UPDATE users SET name = upper(name)";

#[peer_test(strict)]
async fn a_later_step_sees_the_rows_of_an_earlier_one() -> peer::Result {
    let files = directory(&[("1.sql", CREATE), ("rows.sql", ROWS), ("2.sql", BACKFILL)]);
    let with_tools = postgres()
        .migrate_with(psql(CREATE))
        .migrations(files.join("rows.sql"))
        .migrate_with(psql(BACKFILL));
    let with_files = postgres()
        .migrations(files.join("1.sql"))
        .migrations(files.join("rows.sql"))
        .migrations(files.join("2.sql"));

    for builder in [with_tools, with_files] {
        let db = builder.database().await?;
        assert_eq!(db.sql("TABLE users").await?, "ADA\nBOB");
    }
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    let rows = directory(&[("rows.sql", ROWS)]).join("rows.sql");
    let db = postgres()
        .migrate_with(psql(CREATE))
        .fixtures([rows])
        .migrate_with(psql(BACKFILL))
        .database()
        .await?;
    assert_eq!(db.sql("TABLE users").await?, "ada\nbob");
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn fixtures_between_two_steps_run_last_and_warn() {
    installed("initdb", "postgresql");
    let mut test = driven!("driven", unhurried);
    let text = whole_run(&mut test).passed().text();
    runs::assert_has_line(&text, &["warning (setup)", ".migrations(\"", "rows.sql"]);

    let strict = whole_run(test.env("PEER_STRICT", "1")).failed();
    strict.says(&["between two migration steps"]);
}
