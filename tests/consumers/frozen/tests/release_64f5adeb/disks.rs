//! Power loss and the other faults of a disk.

use std::fs::File;
use std::future::Future;
use std::io::Write;
use std::path::{Path, PathBuf};

use peer::prelude::*;
use peer::{Disk, Error, FileLoss, PowerLoss};

use crate::support::{require_networks_and_disks, LONG};

#[remote]
fn append(text: String, syncs: bool) -> peer::Result {
    let mut file = File::options().create(true).append(true).open("log")?;
    file.write_all(text.as_bytes())?;
    if syncs {
        file.sync_all()?;
    }
    Ok(())
}

#[peer_group]
mod kernel {
    use super::*;

    #[init_per_group]
    async fn require() -> peer::Result {
        require_networks_and_disks().await
    }

    #[peer_test(nodes = 1, disks)]
    async fn power_loss(nodes: Nodes) -> peer::Result {
        nodes[0].call(append, ("kept".into(), true)).await?;
        nodes[0].call(append, ("gone!".into(), false)).await?;
        let loss: PowerLoss = nodes[0].power_off().await?;
        let (files, exempt): (&[FileLoss], &[PathBuf]) = (loss.files(), loss.exempt());
        assert_eq!((loss.bytes(), loss.had_files(), files.len(), exempt.len()), (5_u64, true, 1, 0));
        assert_eq!((files[0].path(), files[0].bytes()), (Path::new("log"), 5_u64));
        assert_eq!(std::fs::read_to_string(nodes[0].priv_dir()?.join("log"))?, "kept");
        Ok(nodes[0].restart().await?)
    }

    #[peer_test(nodes = 1, disks, fillable)]
    async fn faults(nodes: Nodes) -> peer::Result {
        let (disk, write): (Disk, _) = (nodes[0].disk(), || nodes[0].call(append, ("a".into(), true)).timeout(LONG));
        let () = disk.fail_syncs().await?;
        assert!(write().await.unwrap_err().is_returned());
        let () = disk.heal().await?;
        let () = disk.fill().await?;
        assert!(write().await.unwrap_err().is_returned());
        disk.heal().await?;
        let () = disk.delay_syncs(Duration::from_millis(1)).await?;
        write().await?;
        let () = disk.sync().await?;
        let () = disk.hold_syncs().await?;
        nodes[0].cast(append, ("b".into(), true));
        let held: PathBuf = disk.held().await?;
        assert!(held.ends_with("log"));
        Ok(disk.heal().await?)
    }
}

fn _options() -> [peer::Start; 2] {
    [peer::start(StartOptions::new().disk(true).fillable(true)), ct_peer!({ disk: true, fillable: true })]
}

/// The future does not borrow the peer.
fn _power_off(node: &Peer) -> impl Future<Output = Result<PowerLoss, Error>> + Send + 'static {
    node.power_off()
}

fn _can_be_spawned(disk: Disk) -> impl Future<Output = Result<(), Error>> + Send + 'static {
    let all = async move {
        disk.hold_syncs().await?;
        disk.held().await?;
        disk.delay_syncs(LONG).await?;
        disk.fail_syncs().await?;
        disk.fill().await?;
        disk.sync().await?;
        disk.heal().await
    };
    Box::pin(all)
}
