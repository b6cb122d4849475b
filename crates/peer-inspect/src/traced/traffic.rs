//! Watches the test's connections for unanswered requests.

pub(crate) mod connections;
pub(crate) mod exchange;
pub(crate) mod replies;
pub(crate) mod snapshots;
pub(crate) mod unanswered;
