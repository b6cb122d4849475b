//! Templates and shared databases on the run's PostgreSQL.

use peer::prelude::*;
use peer::servers::{Database, Template};
use support::databases::{create_orders_template, needs_postgres, postgres, with_migration};
use support::says;

#[peer::shared(timetrap = "5m")]
async fn orders_template() -> peer::Result<Template> {
    create_orders_template().await
}

#[peer::shared(timetrap = "5m")]
async fn shared_database() -> peer::Result<Database> {
    Ok(postgres().database().await?)
}

#[peer_test]
async fn copies_of_a_template_are_isolated() -> peer::Result {
    async fn copy_template() -> peer::Result<Database> {
        Ok(orders_template().await?.database().await?)
    }

    needs_postgres();
    for _ in 0..2 {
        let db = tokio::spawn(copy_template()).await??;
        says(db.name(), &["peer_", "copies_of_a_template_are_isolated"]);
        assert!(!format!("{db:?}").contains(db.password()));

        let rows = db
            .sql("INSERT INTO orders VALUES (1); SELECT id, 'é' FROM orders")
            .await?;
        assert_eq!(rows, "1|é");
    }
    Ok(())
}

#[peer_test]
async fn a_shared_function_returns_one_database() -> peer::Result {
    needs_postgres();
    let db = shared_database().await?;
    db.sql("CREATE TABLE IF NOT EXISTS marks AS SELECT 7")
        .await?;

    let error = shared_database().await?.into_template().await.unwrap_err();
    says(error, &["other tests may use"]);
    assert_eq!(shared_database().await?.sql("TABLE marks").await?, "7");
    Ok(())
}

#[peer_test]
async fn a_copy_has_the_rights_and_settings_of_its_template() -> peer::Result {
    let sql = "CREATE TEXT SEARCH CONFIGURATION fr (COPY = french);
        ALTER DATABASE :DBNAME SET default_text_search_config = 'public.fr';
        ALTER DATABASE :DBNAME SET role = pg_monitor;
        REVOKE CONNECT ON DATABASE :DBNAME FROM PUBLIC;
        GRANT CREATE ON DATABASE :DBNAME TO pg_monitor WITH GRANT OPTION";
    let db = with_migration(postgres(), sql).database().await?;

    assert_eq!(db.sql("SELECT current_user").await?, "pg_monitor");
    assert_eq!(db.sql("SELECT get_current_ts_config()").await?, "fr");
    for (privilege, expected) in [
        ("CONNECT", "f"),
        ("TEMP", "t"),
        ("CREATE WITH GRANT OPTION", "t"),
    ] {
        let query = format!("SELECT has_database_privilege(:'DBNAME', '{privilege}')");
        assert_eq!(db.sql(query).await?, expected, "{privilege}");
    }
    Ok(())
}
