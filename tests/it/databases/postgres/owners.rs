//! The option `owner`, under which policies and grants apply to a test.

use peer::prelude::*;
use peer::servers::ErrorKind;
use support::databases::{
    FORCE_POLICY, INSERT_NOTE, NOTES, create_protected_notes, directory, postgres, psql, run_sql,
    with_migration,
};
use support::says;

#[peer_test(strict)]
async fn policies_apply_to_the_owner() -> peer::Result {
    let schema = format!("{NOTES}{FORCE_POLICY}");
    let captured = schema.clone();
    let for_each_test = move |url: &str| run_sql(url, &captured);
    let builders = [
        with_migration(postgres(), &schema),
        postgres().migrate_with(create_protected_notes),
        postgres().migrate_with(psql(&schema)),
        postgres().migrate_with(for_each_test),
    ];

    for builder in builders {
        let db = builder.clone().owner("app").database().await?;
        assert_eq!(db.user(), "app");
        says(db.url(), &["//app:"]);
        assert_eq!(db.sql("SELECT session_user; TABLE notes").await?, "app\n1");
        let error = db.sql(INSERT_NOTE).await.unwrap_err();
        says(error, &["row-level security"]);
        assert_eq!(db.as_superuser().sql("TABLE notes").await?, "1\n2");
        db.sql("CREATE SCHEMA own; DROP TABLE notes").await?;

        // The same steps without the option have their own template.
        let db = builder.database().await?;
        db.sql(INSERT_NOTE).await?;
        let owner = db.sql("SELECT tableowner FROM pg_tables WHERE tablename = 'notes'");
        assert_eq!(owner.await?, "postgres");
    }
    Ok(())
}

#[peer_test(strict)]
async fn an_own_server_has_the_owner_too() -> peer::Result {
    let name = "O'Neil \"app\"";
    let server = postgres()
        .migrate_with(create_protected_notes)
        .owner(name)
        .start()
        .await?;
    server.kill().await?;
    server.restart().await?;

    assert_eq!(server.sql("SELECT user").await?, name);
    let error = server.sql(INSERT_NOTE).await.unwrap_err();
    says(error, &["row-level security"]);
    assert_eq!(server.as_superuser().sql("TABLE notes").await?, "1\n2");
    server.sql("CREATE SCHEMA own").await?;
    Ok(())
}

#[peer_test(strict)]
async fn only_the_marked_steps_run_as_the_superuser() -> peer::Result {
    let extension = "CREATE EXTENSION dblink";
    let as_owner = with_migration(postgres().owner("app"), extension);
    let refused = as_owner.database().await.unwrap_err();
    says(refused, &["`.as_superuser()`", "IF NOT EXISTS"]);

    let rows = directory(&[("rows.sql", INSERT_NOTE)]);
    let builder = with_migration(postgres().owner("app"), extension)
        .as_superuser()
        .migrate_with(psql("CREATE EXTENSION IF NOT EXISTS dblink"))
        .migrate_with(create_protected_notes)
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
    let builder = with_migration(postgres().owner("app"), &schema).as_superuser();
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
    let error = superuser.clone().database().await.unwrap_err();
    says(error, &["is a superuser"]);
    let error = superuser.start().await.unwrap_err();
    says(error, &["is a superuser"]);

    let creates_owner = with_migration(postgres().owner("app"), "CREATE ROLE app").as_superuser();
    let error = creates_owner.database().await.unwrap_err();
    says(error, &["the option `owner` creates this role"]);
}
