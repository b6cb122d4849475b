//! Drops the databases and the roles that ended runs have left on an existing server.
//!
//! Runs may be on different machines, so only the server can tell which are alive. Each run holds
//! an advisory lock there, and takes it again if its connection breaks.

use std::time::Duration;

use super::admin::ServerAdmin;
use super::mark::{DatabaseMark, ROLE_COMMENT_PREFIX, RunIdentity};
use super::psql::PsqlLogin;
use super::session::PsqlSession;
use crate::servers::blocking;
use crate::servers::error::{ErrorKind, Result, print_note};

/// The first key of the advisory locks: `peer` in ASCII.
const ADVISORY_LOCK_CLASS: u32 = 0x7065_6572;

/// How often a run checks the connection that holds its lock.
const LOCK_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// How long a live run may take to get its lock back.
const RECONNECT_GRACE_PERIOD: Duration = Duration::from_secs(1);

/// The time limit of the drop of roles, which no limit of a test covers.
const DROP_TIMEOUT: Duration = Duration::from_secs(60);

/// Lists the name, the presence of a client, and the comment of each database that may be ours.
const CANDIDATES_QUERY: &str = "
    SELECT datname, EXISTS (
        SELECT FROM pg_stat_activity WHERE datid = pg_database.oid AND usesysid IS NOT NULL
    ), description
    FROM pg_database, shobj_description(oid, 'pg_database') description
    WHERE (pg_get_userbyid(datdba) = current_user
            OR description LIKE '% creator=' || (SELECT oid FROM pg_roles WHERE rolname = user))
        AND datname ~ '^peer_[a-z0-9_]+$' AND description ~ '^[a-z0-9_= ]+$'";

/// Holds the lock of `run` until this process exits.
pub(super) fn hold_lock(server: PsqlLogin, run: RunIdentity) -> Result {
    let lock = format!(
        "SELECT pg_advisory_lock_shared({ADVISORY_LOCK_CLASS}, {})",
        run.id
    );
    let mut session = PsqlSession::open(server.command())?;
    session.run(&lock)?;

    blocking::spawn_thread(move || {
        loop {
            std::thread::park_timeout(LOCK_CHECK_INTERVAL);
            if session.run(&lock).is_err()
                && let Ok(new) = PsqlSession::open(server.command())
            {
                session = new;
                // After an error, the next round connects again.
                let _ = session.run(&lock);
            }
        }
    })
    .map_err(|error| ErrorKind::Other.io_error("cannot start a thread", error))
}

/// Selects the ids of the runs that hold their lock.
fn live_runs_query() -> String {
    format!(
        "SELECT objid FROM pg_locks WHERE locktype = 'advisory' AND classid = {ADVISORY_LOCK_CLASS}"
    )
}

/// Proof of ownership: this user has created the database, and it still has the name and the exact
/// comment that a run has given it. That run holds no lock, and none of its databases has a client.
/// The age only selects among such databases.
pub(super) async fn drop_abandoned(server: &ServerAdmin, own: RunIdentity) -> Result {
    let mut marks = find_abandoned(server, own).await?;
    if marks.iter().any(|mark| !mark.has_failed) {
        let wait = format!("SELECT pg_sleep({})", RECONNECT_GRACE_PERIOD.as_secs());
        server.sql(wait).await?;
        let later = find_abandoned(server, own).await?;
        marks.retain(|mark| later.iter().any(|it| it.database == mark.database));
    }

    for DatabaseMark { database, .. } in marks {
        let statement = format!("DROP DATABASE IF EXISTS {database}");
        if let Err(error) = server.sql(statement).await {
            print_note(error.with_headline(format!("the old database `{database}` stays")));
        }
    }
    Ok(())
}

/// Drops the roles of the option `owner`, unless another run is using the server.
///
/// Proof of ownership: the role has the comment that `peer` writes when it creates a role, with its
/// own name. PostgreSQL keeps a role that owns an object, such as the database of a failed test, or
/// that has a privilege on one.
pub(super) fn drop_unused_roles(server: &ServerAdmin, own: RunIdentity) {
    let script = format!(
        "DO $$ DECLARE unused name; BEGIN
            FOR unused IN SELECT rolname FROM pg_roles
                WHERE shobj_description(oid, 'pg_authid') = '{ROLE_COMMENT_PREFIX}' || rolname
                    AND NOT EXISTS ({} AND objid <> {})
            LOOP BEGIN
                EXECUTE format('DROP ROLE %I', unused);
            EXCEPTION WHEN dependent_objects_still_exist OR insufficient_privilege THEN END;
            END LOOP;
        END $$",
        live_runs_query(),
        own.id
    );
    // The next run tries again.
    let _ = server.blocking_sql(&script, DROP_TIMEOUT);
}

async fn find_abandoned(server: &ServerAdmin, own: RunIdentity) -> Result<Vec<DatabaseMark>> {
    // A run takes its lock before it creates a database, so the locks must be read last.
    let candidates = server.sql(CANDIDATES_QUERY.to_owned()).await?;
    let locks = server.sql(live_runs_query()).await?;
    let mut live_runs: Vec<u32> = locks.lines().filter_map(|id| id.parse().ok()).collect();

    let mut marks = Vec::new();
    for row in candidates.lines() {
        let columns: Vec<&str> = row.split('|').collect();
        if let [database, has_client, comment] = columns[..]
            && let Some(mark) = DatabaseMark::parse(database, comment)
        {
            if has_client == "t" {
                live_runs.push(mark.run.id);
            }
            marks.push(mark);
        }
    }
    marks.retain(|mark| mark.is_abandoned(own, &live_runs));
    Ok(marks)
}
