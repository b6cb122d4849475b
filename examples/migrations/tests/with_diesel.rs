use peer::servers::postgres;

use diesel::{Connection, PgConnection};
use diesel_migrations::{EmbeddedMigrations, MigrationHarness, embed_migrations};

const MIGRATIONS: EmbeddedMigrations = embed_migrations!("diesel"); // your directory

pub fn migrate(url: &str) -> peer::Result {
    PgConnection::establish(url)?.run_pending_migrations(MIGRATIONS)?;
    Ok(())
}

#[test]
fn no_migration_is_pending() -> peer::Result {
    let db = peer::block_on(postgres().migrate_with(migrate).database())?;
    let mut connection = PgConnection::establish(db.url())?;
    assert!(!connection.has_pending_migration(MIGRATIONS)?);
    assert_eq!(peer::block_on(db.sql("SELECT name FROM users"))?, "admin");
    Ok(())
}
