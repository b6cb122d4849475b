//! A hundred tests for each library. Each needs a fresh database with twenty tables.

use sqlx::PgPool;

async fn insert(pool: PgPool) {
    let insert =
        sqlx::query_scalar::<_, i32>("INSERT INTO table20 (name) VALUES ('tea') RETURNING id");
    assert_eq!(insert.fetch_one(&pool).await.unwrap(), 1);
}

async fn with_peer() {
    let db = peer::servers::postgres()
        .migrations("migrations")
        .database()
        .await
        .unwrap();
    insert(PgPool::connect(db.url()).await.unwrap()).await;
}

async fn with_pgtemp() {
    let db = pgtemp::PgTempDB::async_new().await;
    let pool = PgPool::connect(&db.connection_uri()).await.unwrap();
    sqlx::migrate!().run(&pool).await.unwrap();
    insert(pool).await;
}

seq_macro::seq!(N in 0..100 {
    #[tokio::test]
    async fn peer_~N() {
        with_peer().await;
    }

    #[tokio::test]
    async fn pgtemp_~N() {
        with_pgtemp().await;
    }

    #[sqlx::test]
    async fn sqlx_~N(pool: PgPool) {
        insert(pool).await;
    }
});
