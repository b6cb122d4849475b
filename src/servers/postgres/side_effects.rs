//! Notices what migrations change outside of their own database: other databases, and roles.
//!
//! Such a change reaches the tests that have other migrations. It cannot be confined to one
//! database, because those tests are connected while the migration runs.

use std::collections::BTreeSet;

use super::admin::ServerAdmin;
use super::mark::ROLE_COMMENT_PREFIX;
use crate::servers::error::Result;

/// Selects a row for each property of a role, and of a database that belongs to no test. Its
/// columns are the fields of [`ServerProperty`]. The memberships of a superuser have no effect. The
/// user of an existing server becomes a member of the roles that `peer` creates, and since
/// PostgreSQL 16 an administrator of each role that it creates.
fn properties_query() -> String {
    format!(
        r"
        SELECT concat_ws(E'\t', 'database', datname, '', md5(concat(datacl, ARRAY(
            SELECT setconfig::text FROM pg_db_role_setting
            WHERE setdatabase = pg_database.oid ORDER BY setrole))))
        FROM pg_database WHERE datname !~ '^peer_'
        UNION ALL
        SELECT concat_ws(E'\t', 'role', rolname, '', concat(rolsuper, rolinherit, rolcreaterole,
            rolcreatedb, rolcanlogin, rolreplication, rolbypassrls, rolconnlimit, rolvaliduntil))
        FROM pg_roles
        UNION ALL
        SELECT concat_ws(E'\t', 'setting', coalesce(rolname, 'ALL'), split_part(pair, '=', 1),
            md5(pair))
        FROM pg_db_role_setting LEFT JOIN pg_roles ON pg_roles.oid = setrole, unnest(setconfig) pair
        WHERE setdatabase = 0
        UNION ALL
        SELECT concat_ws(E'\t', 'membership', rolname, pg_get_userbyid(roleid), '')
        FROM pg_auth_members JOIN pg_roles ON pg_roles.oid = member
        WHERE NOT rolsuper AND NOT (rolname = user AND (admin_option
            OR concat(shobj_description(roleid, 'pg_authid')) LIKE '{ROLE_COMMENT_PREFIX}%'))"
    )
}

/// Adds the passwords, which only a superuser may read.
const PASSWORDS_QUERY: &str = r"
    UNION ALL
    SELECT concat_ws(E'\t', 'password', rolname, '', md5(concat(rolpassword))) FROM pg_authid";

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ServerProperty {
    kind: PropertyKind,
    /// The name of the database or of the role.
    subject: String,
    /// The name of the setting, or of the role of which the subject is a member.
    detail: String,
    /// Only for comparisons. The value of a setting may be a secret, so this is its hash.
    value: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PropertyKind {
    DatabaseSettings,
    RoleAttributes,
    RolePassword,
    RoleSetting,
    RoleMembership,
}

/// The properties of a server at one moment.
pub(super) struct ServerSnapshot(BTreeSet<ServerProperty>);

impl ServerSnapshot {
    pub(super) async fn take(server: &ServerAdmin) -> Result<Self> {
        let mut query = properties_query();
        if !server.psql.is_existing {
            query += PASSWORDS_QUERY;
        }
        Ok(Self::parse(&server.sql(query).await?))
    }

    /// Prints a note for each change since this snapshot.
    pub(super) async fn note_changes(&self, server: &ServerAdmin) {
        // If the server does not answer, the next statement of the test reports that.
        let Ok(after) = Self::take(server).await else {
            return;
        };
        for note in self.changes(&after, server.psql.is_existing) {
            server.note(note).await;
        }
    }

    fn parse(rows: &str) -> Self {
        Self(rows.lines().filter_map(ServerProperty::parse).collect())
    }

    fn changes(&self, after: &Self, is_existing: bool) -> BTreeSet<String> {
        // Migrations may create roles, and other users of a server may create or drop databases.
        // But the setting of a new role also applies where other migrations use that role.
        let is_side_effect = |ServerProperty { kind, subject, .. }: &&ServerProperty| match kind {
            PropertyKind::DatabaseSettings => self.has(*kind, subject) && after.has(*kind, subject),
            PropertyKind::RoleSetting => true,
            _ => self.has(PropertyKind::RoleAttributes, subject),
        };
        self.0
            .symmetric_difference(&after.0)
            .filter(is_side_effect)
            .map(|property| property.note(is_existing))
            .collect()
    }

    fn has(&self, kind: PropertyKind, subject: &str) -> bool {
        self.0
            .iter()
            .any(|it| it.kind == kind && it.subject == subject)
    }
}

impl ServerProperty {
    fn parse(row: &str) -> Option<Self> {
        let mut columns = row.split('\t');
        let kind = match columns.next()? {
            "database" => PropertyKind::DatabaseSettings,
            "role" => PropertyKind::RoleAttributes,
            "password" => PropertyKind::RolePassword,
            "setting" => PropertyKind::RoleSetting,
            "membership" => PropertyKind::RoleMembership,
            _ => return None,
        };
        Some(Self {
            kind,
            subject: columns.next()?.to_owned(),
            detail: columns.next()?.to_owned(),
            value: columns.next()?.to_owned(),
        })
    }

    fn note(&self, is_existing: bool) -> String {
        let Self {
            subject, detail, ..
        } = self;
        let change = match self.kind {
            PropertyKind::DatabaseSettings => {
                return format!(
                    "a migration has changed the settings or rights of the database `{subject}`, \
                     which the tests do not use; compute the name with `current_database()`, or \
                     call `start()`"
                );
            }
            PropertyKind::RoleAttributes => "the name or the attributes".to_owned(),
            PropertyKind::RolePassword => "the password".to_owned(),
            PropertyKind::RoleSetting => format!("the setting `{detail}`"),
            PropertyKind::RoleMembership => format!("the membership in `{detail}`"),
        };
        let reach = if is_existing {
            "all databases of the server, also after the run"
        } else {
            "the databases of all tests, also those with other migrations"
        };
        let remedy = if self.kind == PropertyKind::RoleSetting {
            "confine it with `ALTER ROLE .. IN DATABASE` and `current_database()`, or call \
             `start()`"
        } else {
            "to give such a test its own server, call `start()`"
        };
        format!(
            "{change} of the role `{subject}` changed during a migration or a test; that applies \
             to {reach}; {remedy}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BEFORE: &str = "database\tshop\t\t1\nrole\tapp\t\tft\nrole\treaders\t\tff\n\
                          setting\tapp\twork_mem\t1\n";

    fn notes(after: &str) -> Vec<String> {
        let after = ServerSnapshot::parse(after);
        let changes = ServerSnapshot::parse(BEFORE).changes(&after, false);
        changes.into_iter().collect()
    }

    #[test]
    fn each_change_of_a_role_or_a_database_gets_one_note() {
        let added = |row: &str| format!("{BEFORE}{row}");
        for (after, expected) in [
            (BEFORE.replace("shop\t\t1", "shop\t\t2"), "database `shop`"),
            (BEFORE.replace("ft", "tt"), "attributes of the role `app`"),
            (BEFORE.replace("readers", "renamed"), "the role `readers`"),
            (added("password\tapp\t\t2"), "password of the role `app`"),
            (
                BEFORE.replace("mem\t1", "mem\t2"),
                "`work_mem` of the role `app`",
            ),
            (
                BEFORE.replace("setting\tapp\twork_mem\t1\n", ""),
                "`work_mem`",
            ),
            (
                added("setting\tALL\tsearch_path\t1"),
                "`search_path` of the role `ALL`",
            ),
            (
                added("role\tnew\t\tff\nsetting\tnew\ttimezone\t1"),
                "the role `new`",
            ),
            (
                added("membership\tapp\treaders\t"),
                "in `readers` of the role `app`",
            ),
        ] {
            let notes = notes(&after);
            assert!(
                matches!(&notes[..], [note] if note.contains(expected)),
                "{notes:?}"
            );
        }
    }

    #[test]
    fn new_roles_and_databases_get_no_note() {
        let new = "database\tnew\t\t1\nrole\tnew\t\tff\npassword\tnew\t\t1\n\
                   membership\tnew\treaders\t";
        assert_eq!(notes(&format!("{BEFORE}{new}")), [""; 0]);
    }
}
