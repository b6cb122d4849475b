//! The tests of `edit_loop.rs`. Each needs a fresh database with the files in `MIGRATIONS`.

use std::sync::LazyLock;
use std::{env, fs};

use peer::servers::{Postgres, postgres};
use sqlx::migrate::{Migration, MigrationType, Migrator};
use sqlx::{AssertSqlSafe, PgPool, SqlSafeStr};

/// Stands for `sqlx::migrate!`, which computes the checksums at compile time.
static MIGRATOR: LazyLock<Migrator> = LazyLock::new(|| {
    let entries = fs::read_dir(env::var("MIGRATIONS").unwrap()).unwrap();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();

    let migrations = (1..).zip(files).map(|(version, file)| {
        let sql = fs::read_to_string(file).unwrap();
        Migration {
            version,
            description: "".into(),
            migration_type: MigrationType::Simple,
            no_tx: sql.starts_with("-- no-transaction"),
            sql: AssertSqlSafe(sql).into_sql_str(),
            checksum: Vec::new().into(),
        }
    });
    Migrator {
        migrations: migrations.collect(),
        ..Migrator::DEFAULT
    }
});

async fn migrate(url: &str) -> peer::Result {
    Ok(MIGRATOR.run(&PgPool::connect(url).await?).await?)
}

async fn count_tables(pool: PgPool) {
    let query = "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'";
    let count: i64 = sqlx::query_scalar(query).fetch_one(&pool).await.unwrap();
    assert!(count > 1);
}

async fn with_peer(builder: Postgres) {
    let db = builder.database().await.unwrap();
    count_tables(PgPool::connect(db.url()).await.unwrap()).await;
}

seq_macro::seq!(N in 0..1000 {
    #[tokio::test]
    async fn migrate_with_~N() {
        with_peer(postgres().migrate_with(migrate)).await;
    }
});

seq_macro::seq!(N in 0..40 {
    #[tokio::test]
    async fn migrations_~N() {
        with_peer(postgres().migrations(env::var("MIGRATIONS").unwrap())).await;
    }

    #[sqlx::test(migrator = "MIGRATOR")]
    async fn sqlx_~N(pool: PgPool) {
        count_tables(pool).await;
    }
});
