//! The disk faults of the nemesis, and faults that wait for a sync.

use std::fs::{self, File};
use std::future::pending;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::campaigns::summary;
use support::dumps::dumping;
use support::logging_server::shell_program;
use support::{DEADLINE, Folder, SHORT, needs, run, says, under_main, until};

/// A short gap between faults, or a short length of one.
const MOMENT: Range<Duration> = Duration::from_millis(1)..Duration::from_millis(1);

const HOUR: Duration = Duration::from_secs(3600);

/// Selects a subject by the module path of this file, without the name of the group.
fn subject(name: &str) -> Command {
    under_main!(name)
}

#[remote]
fn sync_file(name: String) -> peer::Result {
    Ok(File::create(name)?.sync_all()?)
}

/// Makes the node sync the file `data`.
async fn sync_data_within(limit: Duration, node: &Peer) -> Result<(), peer::Error> {
    node.call(sync_file, ("data".to_owned(),))
        .timeout(limit)
        .await
}

/// Starts a shell with a disk, and waits until its script prints `ready`.
async fn start_script(script: &str) -> peer::Result<Peer> {
    let options = shell_program(script).ready(Ready::Line("ready")).disk(true);
    Ok(ct_peer!(options).await?)
}

/// Syncs `first`, and at once leaves a mark outside the disk.
#[remote]
fn sync_and_mark(mark: PathBuf) -> peer::Result {
    sync_file("first".into())?;
    Ok(fs::write(mark, "")?)
}

/// Lets the fault hit the sync of `first`, and checks that the node has not passed it. Returns
/// whether the file has survived.
async fn is_saved_at(nodes: &Nodes, fault: Fault) -> peer::Result<bool> {
    let mark = priv_dir()?.join("mark");
    let workload = async {
        // The nemesis arms its triggers after the first poll of its workload.
        tokio::task::yield_now().await;
        nodes[0].cast(sync_and_mark, (mark.clone(),));
        until("the fault", async || nodes[0].state() != PeerState::Running).await;
        assert!(!mark.exists(), "the node has run on after its sync");
        Ok(())
    };

    Nemesis::new(nodes)
        .faults([fault])
        .lasting(HOUR..HOUR)
        .run(HOUR, workload)
        .await?;
    Ok(nodes[0].priv_dir()?.join("first").exists())
}

#[peer_group]
mod faults {
    use super::*;

    #[init_per_group]
    async fn needs_disks() {
        needs::disks().await;
    }

    #[peer_test(nodes = 1, disks)]
    async fn syncs_are_slow_until_the_fault_ends(nodes: Nodes) -> peer::Result {
        let is_slow = async || {
            let synced = sync_data_within(SHORT, &nodes[0]).await;
            synced.is_err_and(|error| error.is_timeout())
        };
        // The first call begins before the fault.
        let is_slow_twice = async || is_slow().await && is_slow().await;
        let workload = async { Ok(eventually(DEADLINE, is_slow_twice).await?) };

        Nemesis::new(&nodes)
            .schedule("peer schedule 1\ndelay_syncs 1h 0 for 1h\nend")
            .run(Duration::ZERO, workload)
            .await?;
        Ok(sync_data_within(DEADLINE, &nodes[0]).await?)
    }

    #[peer_test(nodes = 1, disks)]
    async fn a_power_loss_without_a_file_fails(nodes: Nodes) {
        let result = Nemesis::new(&nodes)
            .schedule("peer schedule 1\npower_off all for 1ms\nend")
            .run(Duration::ZERO, pending())
            .await;
        says(result.unwrap_err(), &["tested nothing"]);
    }

    #[peer_test]
    async fn a_torn_power_loss_keeps_unsynced_data_and_leaves_later_ones_plain() -> peer::Result {
        let nodes = [start_script("printf 1 >>log; echo ready; while :; do sync .; done").await?];
        Nemesis::new(&nodes)
            .faults([Fault::power_off().torn()])
            .seed(2)
            .gaps(MOMENT)
            .lasting(MOMENT)
            .run(Duration::from_millis(40), pending())
            .await?;

        let later_loss = nodes[0].power_off().await?;
        assert_eq!(later_loss.seed(), None, "it is not torn");

        // Each start has appended one byte, and none has synced it.
        let log = fs::read(nodes[0].priv_dir()?.join("log"))?;
        assert!(log.contains(&b'1'), "no byte was kept: {log:?}");
        assert!(log.len() < 19, "no byte was lost: {log:?}");
        Ok(())
    }

    #[peer_test(nodes = 1, disks)]
    async fn only_a_power_loss_can_be_torn(nodes: Nodes) {
        let result = Nemesis::new(&nodes)
            .faults([Fault::kill().torn()])
            .run(Duration::ZERO, pending())
            .await;
        says(result.unwrap_err(), &["`kill`", "can be `torn()`"]);
    }

    #[peer_test(nodes = 1, disks)]
    async fn a_later_power_loss_does_not_undo_damage(nodes: Nodes) -> peer::Result {
        let flipped = nodes[0].priv_dir()?.join("flipped");
        let cut = nodes[0].priv_dir()?.join("cut");
        for file in [&flipped, &cut] {
            fs::write(file, [0; 9000])?;
        }
        nodes[0].disk().sync().await?;

        // One power loss comes while the node is still down, and one after its restart.
        let schedule = "peer schedule 3
            start flip_bit 1 flipped 0 for 2ms
            power_off 0 for 1ms
            wait 1ms
            truncate 1 cut 0 for 1ms
            power_off 0 for 1ms
            end";
        Nemesis::new(&nodes)
            .schedule(schedule)
            .run(Duration::ZERO, pending())
            .await?;

        let bytes = fs::read(flipped)?;
        let set_bits: u32 = bytes.iter().map(|byte| byte.count_ones()).sum();
        assert_eq!(set_bits, 1);
        assert!(fs::read(cut)?.len() < 9000);
        Ok(())
    }

    #[peer_test(nodes = 1, disks)]
    async fn slow_syncs_outlast_an_overlapping_delay(nodes: Nodes) -> peer::Result {
        let schedule = "peer schedule 3
            start delay_syncs 1h 0 for 1h
            delay_syncs 1ms 0 for 1ms
            kill 0 for 1ms
            custom mark 0 for 1h
            end";

        // The custom fault tells the workload that the short faults are over.
        let (sender, mut short_faults_over) = tokio::sync::watch::channel(false);
        let mark = async move |node: Peer| {
            eventually(DEADLINE, async || node.state() == PeerState::Running).await?;
            Ok(sender.send(true)?)
        };
        let workload = async {
            short_faults_over.changed().await?;
            let error = sync_data_within(SHORT, &nodes[0]).await.unwrap_err();
            assert!(error.is_timeout(), "{error}");
            Ok(())
        };

        Nemesis::new(&nodes)
            .faults([Fault::custom("mark", mark, async |_| Ok(()))])
            .schedule(schedule)
            .run(Duration::ZERO, workload)
            .await?;
        Ok(sync_data_within(DEADLINE, &nodes[0]).await?)
    }

    #[peer_test]
    async fn a_stall_names_the_files_that_the_power_loss_took() -> peer::Result {
        let nodes = [start_script("printf rows >stream; echo ready; exec sleep 1000").await?];
        let result = Nemesis::new(&nodes)
            .schedule("peer schedule 1\npower_off all for 1ms\nkill leader for 1ms\nend")
            .role("leader", || std::future::ready(None::<Peer>))
            .recovery(SHORT)
            .run(Duration::ZERO, pending())
            .await;

        let failure = result.unwrap_err().to_string();
        says(
            &failure,
            &["`power_off all for 1ms`", "\"stream\"", "4 bytes"],
        );
        assert!(!failure.contains("Nemesis::recovery"), "{failure}");
        Ok(())
    }

    #[peer_test(nodes = 2, disks, strict)]
    async fn a_sync_of_a_matching_file_triggers_a_fault(nodes: Nodes) -> peer::Result {
        let is_down = |node: &Peer| matches!(node.state(), PeerState::Down(_));
        let workload = async {
            while !is_down(&nodes[1]) {
                nodes[0].call(sync_file, ("data".to_owned(),)).await?;
                // The fault may end this call.
                let _ = nodes[1].call(sync_file, ("7.wal".to_owned(),)).await;
            }
            assert!(!is_down(&nodes[0]));
            Ok(())
        };

        Nemesis::new(&nodes)
            .faults([Fault::kill().when_synced("*.wal")])
            .lasting(HOUR..HOUR)
            .run(HOUR, workload)
            .await
    }

    #[peer_test(nodes = 1, disks)]
    async fn only_the_targets_of_a_power_loss_need_disks(nodes: Nodes) -> peer::Result {
        let proxy = ct_peer!({ disk: false, name: peer::random_name("proxy") }).await?;
        let both = [nodes[0].clone(), proxy];
        for fault in [Fault::power_off(), Fault::power_off().of_all()] {
            let result = Nemesis::new(&both)
                .faults([fault])
                .run(Duration::ZERO, pending())
                .await;
            says(result.unwrap_err(), &["proxy", "(rank 1) has no disk"]);
        }

        sync_data_within(DEADLINE, &nodes[0]).await?;
        Nemesis::new(&both)
            .schedule("peer schedule 1\npower_off 0 for 1ms\nend")
            .run(Duration::ZERO, pending())
            .await
    }

    #[peer_test(nodes = 1, disks, strict)]
    async fn a_trigger_holds_its_node_before_a_sync(nodes: Nodes) -> peer::Result {
        assert!(!is_saved_at(&nodes, Fault::power_off().when_syncing("first")).await?);
        Ok(())
    }

    #[peer_test(nodes = 1, disks, strict)]
    async fn a_trigger_holds_its_node_after_a_sync(nodes: Nodes) -> peer::Result {
        assert!(is_saved_at(&nodes, Fault::power_off().when_synced("first")).await?);
        Ok(())
    }

    #[peer_test(nodes = 1, disks, strict)]
    async fn a_held_sync_goes_on_after_a_fault_that_its_node_survives(
        nodes: Nodes,
    ) -> peer::Result {
        let workload = async {
            // The nemesis arms its triggers after the first poll of its workload.
            tokio::task::yield_now().await;
            Ok(sync_data_within(DEADLINE, &nodes[0]).await?)
        };
        let schedule = "peer schedule 6\ndelay_syncs 1ms it for 1h when syncing data\nwait 1h\nend";
        Nemesis::new(&nodes)
            .schedule(schedule)
            .run(Duration::ZERO, workload)
            .await
    }

    #[peer_test(weight = 2)]
    async fn a_default_fault_that_is_left_out_is_a_warning() {
        run(&mut subject("has_a_node_without_a_disk"))
            .passed()
            .says(&["warning (fault): ", "have no power loss"]);
    }

    #[peer_test]
    async fn a_campaign_warns_only_if_no_round_has_torn_anything() {
        let summary_of_campaign = |time| {
            let folder = Folder::new();
            let mut campaign = dumping(subject("tears_late"), &folder);
            campaign.env("PEER_CAMPAIGN", time).env("PEER_JOBS", "1");
            run(&mut campaign);
            summary(&folder).unwrap().1
        };

        let one_round = summary_of_campaign("1ms");
        says(&one_round["findings"], &["nothing was torn"]);

        let more_rounds = summary_of_campaign("1h");
        assert!(more_rounds["findings"][0].is_null(), "{more_rounds}");
        assert!(more_rounds["warnings"][0].is_null(), "{more_rounds}");
    }
}
