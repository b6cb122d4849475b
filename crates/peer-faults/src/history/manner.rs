//! How a schedule changes the behaviour of the clients.

use std::time::Duration;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Manner {
    /// Up to half of the clients wait this long for a reply, if their time-out is shorter. The others give up as usual,
    /// and so keep the rest of the cluster busy.
    pub(crate) patience: Option<Duration>,
    /// The interval between the rounds of a client is divided by this number, which is not zero.
    pub(crate) pace: Option<u32>,
}
