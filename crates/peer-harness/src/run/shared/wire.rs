//! The messages between a test process and the host of a shared fixture. Both run the same executable.

use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::{Duration, SystemTime};

use peer_node::api::codec;
use peer_report::problem::Problem;
use peer_runtime::api::warning::Policy;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::outcome::Remote;

/// The first argument of a host. The path of the hook, and the pid and the id of the run follow it.
pub(crate) const HOST: &str = "--peer-fixture";

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    /// The first request. `test` is `None` if the client is the host of a nested group. The reply is [`Opened`].
    Open { test: Option<String> },
    /// A test has failed `ago`. The reply is a [`Remote`]. The time at which the test `began` is absolute, so that a
    /// delay of the request does not hide its first events.
    Diagnose { problem: Problem, began: SystemTime, ago: Duration },
    /// A test has ended with this policy. The reply is an `Option<Remote>` with the crashes that fail the test.
    Check { test: String, began: SystemTime, ended: SystemTime, policy: Policy },
    /// The last request. The reply is [`Closed`].
    Close(Closing),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Closing {
    pub(crate) tests: Vec<String>,
    pub(crate) has_failed: bool,
    /// Whether these tests will come again if they have failed.
    pub(crate) may_retry: bool,
    /// Whether the client knows that no other test will come.
    pub(crate) is_last: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Opened {
    /// The encoded fixture, and the policy that the tests inherit from the init hook.
    Ready(Vec<u8>, Policy),
    /// The init hook has failed or skipped.
    Refused(Box<Remote>),
    /// The init hook has failed, and this test has reported it.
    FailedBefore(String),
}

/// Failures of hooks, each with the path of its hook.
pub(crate) type Failures = Vec<(String, Remote)>;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Closed {
    pub(crate) failures: Failures,
    pub(crate) warnings: Vec<(String, String)>,
    pub(crate) notes: Vec<String>,
}

pub(crate) fn send(mut stream: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    let mut bytes = Vec::new();
    codec::to_postcard(message, &mut bytes).map_err(io::Error::other)?;
    stream.write_all(&[&(bytes.len() as u64).to_le_bytes()[..], &bytes].concat())
}

pub(crate) fn receive<T: DeserializeOwned>(mut stream: &UnixStream) -> io::Result<T> {
    let (mut length, mut bytes) = ([0; 8], Vec::new());
    stream.read_exact(&mut length)?;
    stream.take(u64::from_le_bytes(length)).read_to_end(&mut bytes)?;
    codec::from_postcard(&bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_keeps_its_variant() {
        let (client, host) = UnixStream::pair().unwrap();
        for problem in [Problem::error("no"), Problem::Skipped("no".into()), Problem::NotRun("no".into())] {
            send(&client, &problem).unwrap();
            assert_eq!(format!("{:?}", receive::<Problem>(&host).unwrap()), format!("{problem:?}"));
        }
    }
}
