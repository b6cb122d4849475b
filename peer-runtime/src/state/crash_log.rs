//! The crashes of a scope's peers. Each is recorded when its process has ended, so a restart of the
//! peer erases nothing.
//!
//! The log is bounded, because a peer may crash again and again, and each core file takes disk
//! space. It keeps the first crashes, which the others may follow from, and the latest ones, which
//! are closest to a failure.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_inspect::CoreDump;
use peer_report::facts::description::PeerDescription;

use crate::verdicts::unexpected_exit::UnexpectedExit;

/// How many of the first crashes of one peer are kept, and how many of its latest.
const KEPT_PER_PEER: usize = 2;
/// How many of the first crashes of all peers are kept, and how many of their latest.
const KEPT_PER_SCOPE: usize = 32;

/// The evidence of one process that has crashed.
#[derive(Clone)]
pub struct CrashRecord {
    /// The peer as it was when the process had ended.
    pub node: PeerDescription,
    /// When the process began to exit.
    pub at: Instant,
    /// From the spawn of the process until its output had been read.
    pub lifetime: RangeInclusive<Instant>,
    /// `None` if the process has not ended in a way that leaves a core file.
    pub core: Option<CoreEvidence>,
    /// `None` if the test itself has sent the fatal signal.
    pub(crate) exit: Option<Arc<UnexpectedExit>>,
}

impl CrashRecord {
    /// Whether this has turned out to be no crash, because the test has read the tool's result.
    fn is_tool_result(&self) -> bool {
        self.exit.as_ref().is_some_and(|exit| exit.is_tool_result())
    }
}

#[derive(Clone)]
pub enum CoreEvidence {
    Open {
        dump: Arc<CoreDump>,
        /// Where the kernel has written the file. The path may no longer lead to it.
        path: Option<PathBuf>,
    },
    /// A service of the machine has the core file, and this command opens it.
    Command(String),
    /// There is no core file, for this reason.
    Missing(String),
}

/// A record with its position among all crashes of its peer, from 1.
#[derive(Clone)]
pub struct NumberedCrash {
    pub number: usize,
    pub record: CrashRecord,
}

#[derive(Default)]
pub struct CrashLog(Mutex<CrashList>);

#[derive(Default)]
struct CrashList {
    /// The crashes that are kept, oldest first.
    kept: Vec<NumberedCrash>,
    /// How often each peer has crashed, by its name.
    counts: HashMap<Arc<str>, usize>,
}

impl CrashLog {
    pub(crate) fn add(&self, record: CrashRecord) {
        let mut list = self.0.lock();
        // A test may poll with a tool, whose results must not displace a crash.
        list.kept.retain(|crash| !crash.record.is_tool_result());

        let count = list.counts.entry(record.node.id.name.clone()).or_default();
        *count += 1;
        let number = *count;
        list.kept.push(NumberedCrash { number, record });

        let peers = list.kept.iter().map(|crash| &*crash.record.node.id.name);
        if let Some(index) = excess_crash(&peers.collect::<Vec<_>>()) {
            list.kept.remove(index);
        }
    }

    /// Moves the crashes of a nested scope into this log.
    pub(crate) fn take_over(&self, nested: &Self) {
        let crashes = std::mem::take(&mut nested.0.lock().kept);
        for crash in crashes {
            self.add(crash.record);
        }
    }

    /// Returns the crashes, oldest first.
    pub fn crashes(&self) -> Vec<NumberedCrash> {
        let mut crashes = self.0.lock().kept.clone();
        crashes.retain(|crash| !crash.record.is_tool_result());
        crashes
    }
}

/// Returns the index of the crash that must go, after one was appended. `peers` has the peer of each
/// crash.
fn excess_crash(peers: &[&str]) -> Option<usize> {
    let newest = peers.last()?;
    let of_same_peer: Vec<usize> = (0..peers.len())
        .filter(|index| peers[*index] == *newest)
        .collect();

    if of_same_peer.len() > 2 * KEPT_PER_PEER {
        Some(of_same_peer[KEPT_PER_PEER])
    } else if peers.len() > 2 * KEPT_PER_SCOPE {
        Some(KEPT_PER_SCOPE)
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions of those crashes of `peers` that a log keeps.
    fn kept(peers: &[String]) -> Vec<usize> {
        let mut kept = Vec::new();
        for position in 0..peers.len() {
            kept.push(position);
            let names: Vec<&str> = kept.iter().map(|index| peers[*index].as_str()).collect();
            if let Some(index) = excess_crash(&names) {
                kept.remove(index);
            }
        }
        kept
    }

    #[test]
    fn a_peer_keeps_its_first_and_its_latest_crashes() {
        let mut peers = vec!["kv".to_owned(); 100];
        peers[50] = "db".to_owned();
        assert_eq!(kept(&peers), [0, 1, 50, 98, 99]);
    }

    #[test]
    fn a_scope_keeps_its_first_and_its_latest_crashes() {
        let peers: Vec<String> = (0..100).map(|number| format!("kv-{number}")).collect();
        assert_eq!(kept(&peers), Vec::from_iter((0..32).chain(68..100)));
    }
}
