//! The bugs that the variable `RAFT_BUG` plants, for the nemesis to find.

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A leader answers a read without asking whether it still leads.
    StaleRead,
    /// A leader acknowledges a write before its commit, if that commit takes long.
    EarlyReply,
    /// Log entries are written, but not synced.
    NoFsync,
    /// A write that a client sends again is applied again.
    AppliedTwice,
    /// A new leader treats its election as a lease, and answers reads without asking a majority.
    /// The lease lasts until a majority next confirms the leader, however long that takes.
    EndlessLease,
}

impl Bug {
    /// Returns the bug that `RAFT_BUG` names, if any.
    pub(crate) fn from_env() -> Result<Option<Self>, String> {
        let name = std::env::var("RAFT_BUG").unwrap_or_default();
        match name.as_str() {
            "" => Ok(None),
            "stale_read" => Ok(Some(Self::StaleRead)),
            "early_reply" => Ok(Some(Self::EarlyReply)),
            "no_fsync" => Ok(Some(Self::NoFsync)),
            "applied_twice" => Ok(Some(Self::AppliedTwice)),
            "endless_lease" => Ok(Some(Self::EndlessLease)),
            _ => Err(format!(
                "RAFT_BUG is `{name}`; use stale_read, early_reply, no_fsync, applied_twice or \
                 endless_lease"
            )),
        }
    }
}
