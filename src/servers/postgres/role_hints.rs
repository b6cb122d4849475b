//! Explains the failures that come from the role with which a test or a step logs in.

use std::time::Duration;

use super::admin::ServerAdmin;
use super::existing::URL_VARIABLE;
use super::psql::{AdminRights, DatabaseLogins};
use super::statements::quote_literal;
use crate::servers::error::Error;

/// How the server says that a role lacks a right.
const MISSING_RIGHT_MESSAGES: [&str; 7] = [
    "permission denied",
    "must be superuser",
    "must be owner",
    "must be member",
    "must be able to SET ROLE",
    "must have admin option",
    "row-level security",
];

/// The time limit of a query after a failure, which delays the report.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

fn lacks_right(error: &Error) -> bool {
    let message = error.to_string();
    MISSING_RIGHT_MESSAGES.iter().any(|it| message.contains(it))
}

pub(super) fn explain_step_of_owner(error: Error, owner: &str) -> Error {
    if !lacks_right(&error) {
        return error;
    }
    let remedy = if error.to_string().contains("to create extension") {
        "create the extension in an earlier step with `.as_superuser()`, and write `CREATE \
         EXTENSION IF NOT EXISTS` in this one"
    } else {
        "if it needs a superuser, write `.as_superuser()` after it"
    };
    error.with_help(&format!(
        "this step runs as the ordinary role `{owner}`; {remedy}"
    ))
}

/// Explains the error of a step or a handle with `as_superuser`.
pub(super) fn explain_superuser_error(error: Error, logins: &DatabaseLogins, owner: &str) -> Error {
    // A tool's error may have a backslash before each quote.
    let message = error.to_string().replace("\\\"", "\"");
    if message.contains(&format!("role \"{owner}\" already exists")) {
        return error.with_help("the option `owner` creates this role before the first step");
    }

    // Only a statement that runs as another role can violate a policy, also for a superuser.
    let violates_policy = message.contains("violates row-level security");
    if logins.admin_rights == AdminRights::Superuser || violates_policy || !lacks_right(&error) {
        return error;
    }
    error.with_help(&format!(
        "`as_superuser` has only the rights of `{}`, the user of `{URL_VARIABLE}`; name a superuser \
         in that URL, or unset the variable",
        logins.superuser.url.user
    ))
}

/// Names the settings that `role` has in all databases, if there are any. Other migrations may have
/// set them, also in an earlier run on an existing server. Blocks.
pub(super) fn describe_role_settings(server: &ServerAdmin, role: &str) -> Option<String> {
    let query = format!(
        "SELECT DISTINCT split_part(pair, '=', 1) FROM pg_db_role_setting, unnest(setconfig) pair
        WHERE setdatabase = 0 AND (setrole = 0 OR pg_get_userbyid(setrole) = {}) ORDER BY 1",
        quote_literal(role)
    );
    let names = server.blocking_sql(&query, QUERY_TIMEOUT).ok()?;
    if names.is_empty() {
        return None;
    }
    Some(format!(
        "`ALTER ROLE` has set `{}` for the role `{role}` in all databases of the server, perhaps in \
         the migration of another test",
        names.replace('\n', "`, `")
    ))
}
