//! `peer::servers`. These tests need PostgreSQL and Redis.

use std::fmt::{Debug, Display};
use std::future::Future;

use peer::prelude::*;
use peer::servers::{
    postgres, redis, Database, Error, Postgres, Redis, RedisDatabase, RedisServer, Server, Template, Versions,
};
use serde::de::DeserializeOwned;
use serde::Serialize;

use crate::support::{mark, run};

fn shop() -> Postgres {
    postgres().version(12..).setting("work_mem", "5MB").migrations("tests/release_5c6e9f81/migrations")
}

#[peer::shared]
async fn shop_with_an_order() -> peer::Result<Template> {
    let db = shop().database().await?;
    db.sql("INSERT INTO orders (item) VALUES ('tea')").await?;
    Ok(db.into_template().await?)
}

#[tokio::test]
async fn a_database_has_the_migrations_and_the_settings() -> peer::Result {
    let db: Database = shop().database().await?;

    let rows: String = db.sql("INSERT INTO orders (item) VALUES ('tea'), ('milk') RETURNING id, item").await?;
    assert_eq!(rows, "1|tea\n2|milk");
    assert_eq!(db.sql(String::from("SHOW work_mem")).await?, "5MB");
    assert_eq!(db.sql("SELECT current_database()").await?, db.name());
    assert!(db.sql("SELECT * FROM missing").await.is_err());

    let port: u16 = db.port();
    let url = format!("postgres://{}:{}@{}:{port}/{}", db.user(), db.password(), db.host(), db.name());
    assert!(db.url().starts_with(&url), "{}", db.url());
    assert!(db.name().starts_with("peer_"));
    Ok(())
}

#[peer_test(timetrap = "5 min")]
async fn the_copies_of_a_template_are_independent() -> peer::Result {
    let template = shop_with_an_order().await?;
    let first = template.database().await?;
    first.sql("DELETE FROM orders").await?;

    let second = template.database().await?;
    assert_eq!(second.sql("SELECT item FROM orders").await?, "tea");
    assert_eq!(second.port(), first.port());
    Ok(())
}

#[peer_test(timetrap = "5 min")]
async fn an_own_postgres_survives_a_kill() -> peer::Result {
    let file = priv_dir()?.join("note.txt");
    std::fs::write(&file, "copied")?;
    let server: Server = shop().files([file]).options(|options| options.env_var("SHOP", "1")).start().await?;
    assert_eq!(server.sql("SELECT pg_read_file('note.txt')").await?, "copied");

    let peer: Peer = server.peer();
    assert!(server.url().contains(&format!(":{}/postgres", peer.port("db"))));
    assert!(server.url().contains(server.password()));

    server.sql("INSERT INTO orders (item) VALUES ('tea')").await?;
    server.kill().await?;
    server.restart().await?;
    assert_eq!(server.sql("SELECT item FROM orders").await?, "tea");
    Ok(())
}

#[test]
fn a_synchronous_test_gets_an_empty_redis() -> peer::Result {
    let cache: RedisDatabase = peer::block_on(redis().version(5..).database())?;

    assert_eq!(peer::block_on(cache.command(["INCR", "visits"]))?, "1");
    assert_eq!(peer::block_on(cache.command(vec!["MGET", "missing", "visits"]))?, "\n1");
    assert!(peer::block_on(cache.command([String::from("MISSING")])).is_err());

    let number: u16 = cache.number();
    assert_eq!(cache.url(), format!("redis://{}:{}/{number}", cache.host(), cache.port()));
    Ok(())
}

#[peer_test(timetrap = "5 min")]
async fn an_own_redis_survives_a_kill() -> peer::Result {
    let builder: Redis = redis().setting("maxclients", 50).options(|options| options.env_var("SHOP", "1"));
    let server: RedisServer = builder.start().await?;
    assert_eq!(server.command(["CONFIG", "GET", "maxclients"]).await?, "maxclients\n50");

    server.command(["SET", "item", "tea"]).await?;
    server.peer().kill().await?;
    server.restart().await?;
    assert_eq!(server.command(["GET", "item"]).await?, "tea");
    Ok(())
}

#[tokio::test]
async fn a_missing_version_is_an_error() {
    assert!(postgres().version(999).database().await.is_err());
    assert!(redis().version(999).database().await.is_err());
}

/// Marks the ports of the servers that it gets.
#[tokio::test]
#[ignore = "other tests run it"]
async fn input() {
    let postgres_port = postgres().database().await.map(|db| db.port());
    let redis_port = redis().database().await.map(|cache| cache.port());

    for port in [postgres_port, redis_port] {
        match port {
            Ok(port) => mark(&port.to_string()),
            Err(_) => mark("error"),
        }
    }
}

#[peer_test(timetrap = "5 min")]
async fn variables_name_existing_servers() -> peer::Result {
    let db = shop().database().await?;
    let cache = redis().start().await?;

    let run = run("servers::input", &[("PEER_POSTGRES_URL", db.url()), ("PEER_REDIS_URL", cache.url())], 0);
    assert_eq!(run.marks(), [db.port().to_string(), cache.port("db").to_string()]);
    Ok(())
}

#[test]
fn variables_name_the_directories_of_the_programs() {
    let run = run("servers::input", &[("PEER_POSTGRES_BIN", "/nonexistent"), ("PEER_REDIS_BIN", "/nonexistent")], 0);
    assert_eq!(run.marks(), ["error", "error"]);
}

fn _versions() -> [Versions; 6] {
    [15.into(), (15..).into(), (12..16).into(), (12..=16).into(), (..16).into(), (..=16).into()]
}

fn _traits() {
    fn builder<T: Clone + Debug + Default + Send + Sync>() {}
    fn data<T: Clone + Debug + Serialize + DeserializeOwned + Send + Sync>() {}
    fn server<T: Clone + Debug + std::ops::Deref<Target = Peer> + Send + Sync>() {}
    fn error<T: Clone + std::error::Error + From<peer::Error> + Send + Sync>() {}
    fn value<T: Copy + Default + Display + Eq>() {}

    builder::<Postgres>();
    builder::<Redis>();
    data::<(Database, Template, RedisDatabase, Versions)>();
    server::<Server>();
    server::<RedisServer>();
    error::<Error>();
    value::<Versions>();
}

#[cfg(feature = "faults")]
fn _servers_are_endpoints(db: Server, cache: RedisServer) -> (impl peer::Endpoints, impl peer::Endpoints) {
    (db, cache)
}

fn _can_be_spawned() -> impl Future<Output = Result<String, Error>> + Send + 'static {
    Box::pin(async {
        let template = postgres().database().await?.into_template().await?;
        template.database().await?.sql("SELECT 1").await?;
        postgres().start().await?.sql("SELECT 1").await?;

        redis().database().await?.command(["PING"]).await?;
        redis().start().await?.command(["PING"]).await
    })
}
