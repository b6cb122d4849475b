//! Rows between two migration steps.

use peer::prelude::*;
use support::databases::{
    CAPITALIZE_USERS, CREATE_USERS, INSERT_USERS, directory, needs_postgres, postgres, psql,
};
use support::runs::assert_has_line;

use crate::databases::{run_to_the_end, subject_without_limit};

#[peer_test(strict)]
async fn a_later_step_sees_the_rows_of_an_earlier_one() -> peer::Result {
    let files = directory(&[
        ("1.sql", CREATE_USERS),
        ("rows.sql", INSERT_USERS),
        ("2.sql", CAPITALIZE_USERS),
    ]);
    let with_tools = postgres()
        .migrate_with(psql(CREATE_USERS))
        .migrations(files.join("rows.sql"))
        .migrate_with(psql(CAPITALIZE_USERS));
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

#[peer_test(timetrap = "off")]
async fn fixtures_between_two_steps_run_last_and_warn() {
    needs_postgres();
    let mut test = subject_without_limit!("has_fixtures_between_two_steps");
    let text = run_to_the_end(&mut test).passed().text();
    assert_has_line(&text, &["warning (setup)", ".migrations(\"", "rows.sql"]);

    let strict = run_to_the_end(test.env("PEER_STRICT", "1")).failed();
    strict.says(&["between two migration steps"]);
}
