//! The disk faults of the nemesis.

use std::process::Command;

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::campaigns::summary;
use support::dumps::dumping;
use support::{DEADLINE, Folder, SHORT, needs, run, says, under_main, until};

#[remote]
fn sync_a_file() -> peer::Result {
    Ok(std::fs::File::create("data")?.sync_all()?)
}

#[remote]
fn sync_file(name: String) -> peer::Result {
    Ok(std::fs::File::create(name)?.sync_all()?)
}

/// Syncs `first`, and at once leaves a mark outside the disk.
#[remote]
fn sync_and_mark(mark: std::path::PathBuf) -> peer::Result {
    sync_file("first".into())?;
    Ok(std::fs::write(mark, "")?)
}

/// Lets the fault hit that sync, and checks that the node has not passed it. Returns whether the
/// file has survived.
async fn is_saved_at(nodes: &Nodes, fault: Fault) -> peer::Result<bool> {
    let (mark, hour) = (priv_dir()?.join("mark"), Duration::from_secs(3600));
    let workload = async {
        // The nemesis arms its triggers after the first poll of its workload.
        tokio::task::yield_now().await;
        nodes[0].cast(sync_and_mark, (mark.clone(),));
        until("the fault", async || nodes[0].state() != PeerState::Running).await;
        assert!(!mark.exists());
        Ok(())
    };
    Nemesis::new(nodes)
        .faults([fault])
        .lasting(hour..hour)
        .run(hour, workload)
        .await?;
    Ok(nodes[0].priv_dir()?.join("first").exists())
}

/// The module path of a subject does not include the group below.
fn subject(name: &str) -> Command {
    under_main!(name)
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
            nodes[0]
                .call(sync_a_file, ())
                .timeout(SHORT)
                .await
                .is_err_and(|error| error.is_timeout())
        };
        // The first call begins before the fault.
        let workload =
            async { Ok(eventually(DEADLINE, async || is_slow().await && is_slow().await).await?) };
        Nemesis::new(&nodes)
            .schedule("peer schedule 1\ndelay_syncs 1h 0 for 1h\nend")
            .run(Duration::ZERO, workload)
            .await?;
        Ok(nodes[0].call(sync_a_file, ()).timeout(DEADLINE).await?)
    }

    #[peer_test(nodes = 1, disks)]
    async fn a_power_loss_without_a_file_fails(nodes: Nodes) {
        let nemesis = Nemesis::new(&nodes).schedule("peer schedule 1\npower_off all for 1ms\nend");
        says(
            nemesis
                .run(Duration::ZERO, std::future::pending())
                .await
                .unwrap_err(),
            &["tested nothing"],
        );
    }

    #[peer_test]
    async fn a_torn_power_loss_keeps_unsynced_data_and_leaves_later_ones_plain() -> peer::Result {
        let script = "printf 1 >>log; echo ready; while :; do sync .; done";
        let nodes = [
        ct_peer!({ program: "sh", args: ["-c", script], ready: Ready::Line("ready"), disk: true })
            .await?,
    ];
        let short = Duration::from_millis(1)..Duration::from_millis(1);
        let nemesis = Nemesis::new(&nodes)
            .faults([Fault::power_off().torn()])
            .seed(2)
            .gaps(short.clone())
            .lasting(short);
        nemesis
            .run(Duration::from_millis(40), std::future::pending())
            .await?;
        assert_eq!(nodes[0].power_off().await?.seed(), None);
        let log = std::fs::read(nodes[0].priv_dir()?.join("log"))?;
        assert!(log.contains(&b'1') && log.len() < 19, "{log:?}");
        Ok(())
    }

    #[peer_test(nodes = 1, disks)]
    async fn only_a_power_loss_can_be_torn(nodes: Nodes) {
        let nemesis = Nemesis::new(&nodes).faults([Fault::kill().torn()]);
        says(
            nemesis
                .run(Duration::ZERO, std::future::pending())
                .await
                .unwrap_err(),
            &["`kill`", "can be `torn()`"],
        );
    }

    #[peer_test(nodes = 1, disks)]
    async fn a_later_power_loss_does_not_undo_damage(nodes: Nodes) -> peer::Result {
        let [flipped, cut] = ["flipped", "cut"].map(|name| nodes[0].priv_dir().unwrap().join(name));
        [&flipped, &cut]
            .into_iter()
            .try_for_each(|file| std::fs::write(file, [0; 9000]))?;
        nodes[0].disk().sync().await?;
        // One power loss comes while the node is still down, and one after its restart.
        let faults = "start flip_bit 1 flipped 0 for 2ms\npower_off 0 for 1ms\nwait 1ms\n\
        truncate 1 cut 0 for 1ms\npower_off 0 for 1ms";
        let nemesis = Nemesis::new(&nodes).schedule(format!("peer schedule 3\n{faults}\nend"));
        nemesis.run(Duration::ZERO, std::future::pending()).await?;
        assert_eq!(
            std::fs::read(flipped)?
                .iter()
                .map(|byte| byte.count_ones())
                .sum::<u32>(),
            1
        );
        assert!(std::fs::read(cut)?.len() < 9000);
        Ok(())
    }

    #[peer_test(nodes = 1, disks)]
    async fn slow_syncs_outlast_an_overlapping_delay(nodes: Nodes) -> peer::Result {
        let (is_over, mut over) = tokio::sync::watch::channel(false);
        let mark = async move |node: Peer| {
            eventually(DEADLINE, async || node.state() == PeerState::Running).await?;
            Ok(is_over.send(true)?)
        };
        let workload = async {
            over.changed().await?;
            assert!(
                nodes[0]
                    .call(sync_a_file, ())
                    .timeout(SHORT)
                    .await
                    .unwrap_err()
                    .is_timeout()
            );
            Ok(())
        };
        let faults = "start delay_syncs 1h 0 for 1h\ndelay_syncs 1ms 0 for 1ms\nkill 0 for 1ms\n\
                  custom mark 0 for 1h";
        let nemesis = Nemesis::new(&nodes).faults([Fault::custom("mark", mark, async |_| Ok(()))]);
        nemesis
            .schedule(format!("peer schedule 3\n{faults}\nend"))
            .run(Duration::ZERO, workload)
            .await?;
        Ok(nodes[0].call(sync_a_file, ()).timeout(DEADLINE).await?)
    }

    #[peer_test]
    async fn a_stall_names_the_files_that_the_power_loss_took() -> peer::Result {
        let script = "printf rows >stream; echo ready; exec sleep 1000";
        let nodes = [
        ct_peer!({ program: "sh", args: ["-c", script], ready: Ready::Line("ready"), disk: true })
            .await?,
    ];
        let nemesis = Nemesis::new(&nodes)
            .schedule("peer schedule 1\npower_off all for 1ms\nkill leader for 1ms\nend");
        let nemesis = nemesis
            .role("leader", || std::future::ready(None::<Peer>))
            .recovery(SHORT);
        let failure = nemesis
            .run(Duration::ZERO, std::future::pending())
            .await
            .unwrap_err()
            .to_string();
        says(
            &failure,
            &["`power_off all for 1ms`", "\"stream\"", "4 bytes"],
        );
        assert!(!failure.contains("Nemesis::recovery"), "{failure}");
        Ok(())
    }

    #[peer_test(nodes = 2, disks, strict)]
    async fn a_sync_of_a_matching_file_triggers_a_fault(nodes: Nodes) -> peer::Result {
        let is_down = |rank: usize| matches!(nodes[rank].state(), PeerState::Down(_));
        let workload = async {
            while !is_down(1) {
                nodes[0].call(sync_file, ("data".to_owned(),)).await?;
                // The fault may end this call.
                let _ = nodes[1].call(sync_file, ("7.wal".to_owned(),)).await;
            }
            assert!(!is_down(0));
            Ok(())
        };
        let hour = Duration::from_secs(3600);
        Nemesis::new(&nodes)
            .faults([Fault::kill().when_synced("*.wal")])
            .lasting(hour..hour)
            .run(hour, workload)
            .await
    }

    #[peer_test(nodes = 1, disks)]
    async fn only_the_targets_of_a_power_loss_need_disks(nodes: Nodes) -> peer::Result {
        let both = [
            nodes[0].clone(),
            ct_peer!({ disk: false, name: peer::random_name("proxy") }).await?,
        ];
        let play =
            async |nemesis: Nemesis<'_>| nemesis.run(Duration::ZERO, std::future::pending()).await;
        for fault in [Fault::power_off(), Fault::power_off().of_all()] {
            says(
                play(Nemesis::new(&both).faults([fault])).await.unwrap_err(),
                &["proxy", "(rank 1) has no disk"],
            );
        }
        nodes[0].call(sync_file, ("data".to_owned(),)).await?;
        play(Nemesis::new(&both).schedule("peer schedule 1\npower_off 0 for 1ms\nend")).await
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
            tokio::task::yield_now().await;
            Ok(nodes[0].call(sync_a_file, ()).timeout(DEADLINE).await?)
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
        let campaign = |time| {
            let folder = Folder::new();
            run(dumping(subject("tears_late"), &folder)
                .envs([("PEER_CAMPAIGN", time), ("PEER_JOBS", "1")]));
            summary(&folder).unwrap().1
        };
        says(&campaign("1ms")["findings"], &["nothing was torn"]);
        let longer = campaign("1h");
        assert!(
            longer["findings"][0].is_null() && longer["warnings"][0].is_null(),
            "{longer}"
        );
    }
}
