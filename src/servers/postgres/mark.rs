//! The comment with which a run marks its databases on an existing server, and the rule by which a
//! later run drops them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long the database of a failed test stays if its checkout never runs again.
const FAILED_DATABASE_RETENTION: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The comment of a role that `peer` has created. The name of the role follows.
pub(super) const ROLE_COMMENT_PREFIX: &str = "created by peer, and dropped after its last test: ";

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct RunIdentity {
    /// The run holds an advisory lock with this number.
    pub(super) id: u32,
    /// A hash that is equal for the runs in one checkout.
    pub(super) checkout: u64,
    /// The server's time at the start, in seconds since 1970.
    pub(super) began: u64,
}

pub(super) struct DatabaseMark {
    /// A database that has been renamed or restored under another name is no longer ours.
    pub(super) database: String,
    pub(super) run: RunIdentity,
    /// Whether its test has ended with a failure.
    pub(super) has_failed: bool,
    /// The OID of the user who has created the database, if another role owns it.
    pub(super) creator: Option<u32>,
}

impl DatabaseMark {
    pub(super) fn comment(&self) -> String {
        let RunIdentity {
            id,
            checkout,
            began,
        } = self.run;
        let mut comment = format!(
            "name={} run={id} checkout={checkout} began={began} failed={}",
            self.database, self.has_failed
        );
        if let Some(creator) = self.creator {
            comment += &format!(" creator={creator}");
        }
        comment
    }

    /// Returns `None` unless a run has written this comment for this database.
    pub(super) fn parse(database: &str, comment: &str) -> Option<Self> {
        let mut words = comment.split(' ').skip(1);
        let mut field = |name: &str| words.next()?.strip_prefix(name);
        let mark = Self {
            database: database.to_owned(),
            run: RunIdentity {
                id: field("run=")?.parse().ok()?,
                checkout: field("checkout=")?.parse().ok()?,
                began: field("began=")?.parse().ok()?,
            },
            has_failed: field("failed=")?.parse().ok()?,
            creator: field("creator=").and_then(|oid| oid.parse().ok()),
        };
        (mark.comment() == comment).then_some(mark)
    }

    /// Whether the run `own` may drop the database.
    pub(super) fn is_abandoned(&self, own: RunIdentity, live_runs: &[u32]) -> bool {
        if live_runs.contains(&self.run.id) {
            return false;
        }
        let age = Duration::from_secs(own.began.saturating_sub(self.run.began));
        !self.has_failed || self.run.checkout == own.checkout || age > FAILED_DATABASE_RETENTION
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAILED_TEST_COMMENT: &str = "name=peer_a run=1 checkout=2 began=3 failed=true";

    #[test]
    fn only_an_unchanged_mark_counts() {
        assert!(DatabaseMark::parse("peer_a", FAILED_TEST_COMMENT).is_some());
        assert!(DatabaseMark::parse("peer_renamed", FAILED_TEST_COMMENT).is_none());
        assert!(DatabaseMark::parse("peer_a", &format!("{FAILED_TEST_COMMENT} keep")).is_none());
        assert!(DatabaseMark::parse("peer_a", "").is_none());
        assert!(
            DatabaseMark::parse("peer_a", &format!("{FAILED_TEST_COMMENT} creator=10")).is_some()
        );
        assert!(
            DatabaseMark::parse("peer_a", &format!("{FAILED_TEST_COMMENT} creator=me")).is_none()
        );
    }

    #[test]
    fn a_live_run_and_the_recent_failure_of_another_checkout_stay() {
        let run = |checkout, began| RunIdentity {
            id: 9,
            checkout,
            began,
        };
        let much_later = 2 * FAILED_DATABASE_RETENTION.as_secs();
        let mut mark = DatabaseMark::parse("peer_a", FAILED_TEST_COMMENT).unwrap();
        assert!(mark.is_abandoned(run(2, 4), &[9]));
        assert!(!mark.is_abandoned(run(7, 4), &[9]));
        assert!(mark.is_abandoned(run(7, much_later), &[9]));
        assert!(!mark.is_abandoned(run(2, much_later), &[1, 9]));

        mark.has_failed = false;
        assert!(mark.is_abandoned(run(7, 4), &[9]));
        assert!(!mark.is_abandoned(run(7, 4), &[1, 9]));
    }
}
