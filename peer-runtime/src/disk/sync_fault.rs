//! What a disk can do to a sync.

use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncFault {
    Hold,
    Delay(Duration),
    Fail,
}
