//! The bugs that the variable `RAFT_BUG` plants, for the nemesis to find.

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    /// A leader answers a read without asking whether it still leads.
    StaleRead,
    /// A leader acknowledges a write whose commit takes long.
    EarlyReply,
    /// Log entries are written, but not synced.
    NoFsync,
    /// A write that a client sends again is applied again.
    AppliedTwice,
    /// A new leader answers reads on the strength of its election until it has first renewed that
    /// lease, however long that takes.
    EndlessLease,
}

impl Bug {
    pub(crate) fn planted() -> Result<Option<Self>, String> {
        Ok(Some(
            match &*std::env::var("RAFT_BUG").unwrap_or_default() {
                "" => return Ok(None),
                "stale_read" => Self::StaleRead,
                "early_reply" => Self::EarlyReply,
                "no_fsync" => Self::NoFsync,
                "applied_twice" => Self::AppliedTwice,
                "endless_lease" => Self::EndlessLease,
                other => {
                    let all = "stale_read, early_reply, no_fsync, applied_twice or endless_lease";
                    return Err(format!("RAFT_BUG is `{other}`; use {all}"));
                }
            },
        ))
    }
}
