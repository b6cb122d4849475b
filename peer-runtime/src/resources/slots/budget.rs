//! How many nodes this machine can run at once.

use std::thread;

use crate::os;

/// Number of nodes per CPU core. Several nodes can share a core because they mostly wait.
const NODES_PER_CORE: u64 = 4;

/// How much memory a node needs, in bytes.
const BYTES_PER_NODE: u64 = 128 << 20;

/// Returns four nodes per core, or fewer if there is less than 128 MiB of free memory for each
/// node.
pub(super) fn default_budget() -> u32 {
    let cores =
        thread::available_parallelism().map_or(1, |cores| u64::try_from(cores.get()).unwrap_or(1));
    compute_budget(cores, os::available_memory())
}

/// Computes the budget from cores and memory. If the amount of memory is unknown, only the cores
/// count.
fn compute_budget(cores: u64, memory: Option<u64>) -> u32 {
    let by_cores = cores.saturating_mul(NODES_PER_CORE);
    let nodes = memory.map_or(by_cores, |memory| by_cores.min(memory / BYTES_PER_NODE));
    u32::try_from(nodes.max(1)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cores_and_memory_make_the_budget() {
        assert_eq!(compute_budget(2, None), 8);
        assert_eq!(compute_budget(2, Some(5 * BYTES_PER_NODE)), 5);
        assert_eq!(compute_budget(2, Some(100 * BYTES_PER_NODE)), 8);
        assert_eq!(compute_budget(2, Some(0)), 1);
    }
}
