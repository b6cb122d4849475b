//! A node that the kernel kills because memory runs out.

use std::fs;
use std::hint::black_box;
use std::path::{Path, PathBuf};

use peer::prelude::*;
use support::says;

/// The limit of the group, in bytes, and what the node wants.
const LIMIT: usize = 64 << 20;
const WANTED: usize = 1 << 30;

/// A control group with little memory.
struct Group(PathBuf);

impl Group {
    /// Makes one. Fails where only the administrator may do that.
    fn new() -> std::io::Result<Self> {
        let all = Path::new("/sys/fs/cgroup");
        let (parent, limit) = match all.join("memory") {
            old if old.is_dir() => (old, "memory.limit_in_bytes"),
            _ => (all.to_owned(), "memory.max"),
        };
        let group = Self(parent.join(format!("peer-{}", std::process::id())));
        fs::create_dir(&group.0)?;
        fs::write(group.0.join(limit), LIMIT.to_string())?;
        Ok(group)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.0);
    }
}

#[remote]
fn load(group: PathBuf) -> usize {
    fs::write(group.join("cgroup.procs"), std::process::id().to_string()).unwrap();
    black_box(vec![1_u8; WANTED]).len()
}

#[peer_test(crashes = "ignore")]
async fn the_kernel_is_named_when_memory_runs_out() -> peer::Result {
    let group = match Group::new() {
        Ok(group) => group,
        Err(error) => peer::skip(format!("needs a control group for memory: {error}")),
    };
    let node = ct_peer!({ peer_down: PeerDown::Continue }).await?;
    let killed = node.call(load, (group.0.clone(),)).await.unwrap_err();
    says(killed, &[&format!("{}: memory ran out", Reason::Killed(9))]);
    node.gone().await;
    Ok(())
}
