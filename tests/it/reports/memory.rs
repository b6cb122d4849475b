//! A node that the kernel kills because memory runs out.

use std::fs;
use std::hint::black_box;
use std::path::{Path, PathBuf};

use peer::prelude::*;
use support::installed::skip_unavailable;
use support::says;

const MEMORY_LIMIT: usize = 64 << 20;
const ALLOCATED_BYTES: usize = 1 << 30;

/// A control group with little memory, removed when this is dropped.
struct MemoryCgroup(PathBuf);

impl MemoryCgroup {
    /// Fails where only the administrator may create control groups.
    fn create() -> std::io::Result<Self> {
        let root = Path::new("/sys/fs/cgroup");
        let version_1_root = root.join("memory");
        let (parent, limit_file) = if version_1_root.is_dir() {
            (version_1_root.as_path(), "memory.limit_in_bytes")
        } else {
            (root, "memory.max")
        };

        let group = Self(parent.join(format!("peer-{}", std::process::id())));
        fs::create_dir(&group.0)?;
        fs::write(group.0.join(limit_file), MEMORY_LIMIT.to_string())?;
        Ok(group)
    }
}

impl Drop for MemoryCgroup {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

#[remote]
fn join_and_allocate(group: PathBuf) -> usize {
    fs::write(group.join("cgroup.procs"), std::process::id().to_string()).unwrap();
    black_box(vec![1_u8; ALLOCATED_BYTES]).len()
}

#[peer_test(crashes = "ignore")]
async fn the_kernel_is_named_when_memory_runs_out() -> peer::Result {
    let group = match MemoryCgroup::create() {
        Ok(group) => group,
        Err(error) => skip_unavailable(format!("needs a control group for memory: {error}")),
    };
    let node = ct_peer!({ peer_down: PeerDown::Continue }).await?;

    let call = node.call(join_and_allocate, (group.0.clone(),));
    let error = call.await.unwrap_err();
    says(error, &[&format!("{}: memory ran out", Reason::Killed(9))]);
    node.gone().await;
    Ok(())
}
