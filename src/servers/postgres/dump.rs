//! Saves the rows of a failed test in its bundle.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::psql::PsqlLogin;
use super::version_table;
use crate::servers::blocking;
use crate::servers::error::{ErrorKind, Result};
use crate::servers::programs::shell_command;

const MAX_DUMP_BYTES: usize = 16 << 20;
const DUMP_TIMEOUT: Duration = Duration::from_secs(5);

/// Dumps `database` if the calling test fails. The report's command loads it into a new database,
/// whose name is derived from `name`. `is_dumped` is set once there is a dump.
pub(super) fn register_dump(
    database: PsqlLogin,
    name: &str,
    lacks_versions: bool,
    is_dumped: Arc<AtomicBool>,
    before_dump: impl Fn() + Send + Sync + 'static,
) {
    // The original may still be on the server into which the user loads the dump.
    let copy = name.strip_prefix("peer_").unwrap_or(name);
    let createdb = shell_command(&database.program.with_file_name("createdb"));
    let psql = shell_command(&database.program);
    let load_command = format!("{createdb} {copy} && {psql} -o /dev/null {copy} -f");

    crate::dump_on_failure(
        &format!("{copy}.sql"),
        &load_command,
        move || -> Result<_> {
            before_dump();
            let dump = pg_dump(&database)?;
            is_dumped.store(true, Ordering::Relaxed);
            if lacks_versions
                && let Some(table) = version_table::find_in_dump(&String::from_utf8_lossy(&dump))
            {
                crate::comment(version_table::repeated_migration_note(table));
            }
            Ok(dump)
        },
    );
}

fn pg_dump(database: &PsqlLogin) -> Result<Vec<u8>> {
    let program = database.program.with_file_name("pg_dump");
    if !program.is_file() {
        return Err(ErrorKind::NotInstalled.error(format!("`{}` is missing", program.display())));
    }

    let mut command = database.client_command(&program);
    command.args(["--no-owner", "--no-privileges", "--lock-wait-timeout=1000"]);
    // The test may have paused the server.
    command.env("PGCONNECT_TIMEOUT", "2");
    if !database.is_existing {
        // The report must not take an error of the dump for one of the test.
        command.env("PGOPTIONS", "-c log_min_messages=panic");
    }

    let output = crate::block_on(blocking::output_up_to(
        command,
        Vec::new(),
        DUMP_TIMEOUT,
        MAX_DUMP_BYTES,
    ))?;
    if output.stdout.len() > MAX_DUMP_BYTES {
        let text = format!("it would be larger than {} MiB", MAX_DUMP_BYTES >> 20);
        return Err(ErrorKind::Other.error(text));
    }
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let why = if stderr.contains("statement timeout") {
            "a session has an exclusive lock on a table"
        } else {
            stderr.lines().next().unwrap_or("`pg_dump` has failed")
        };
        return Err(ErrorKind::Other.error(why));
    }
    Ok(output.stdout)
}
