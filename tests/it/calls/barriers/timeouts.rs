//! The error of a barrier that times out, and who gets it.

use super::*;

static GATE: (std::sync::Mutex<bool>, std::sync::Condvar) =
    (std::sync::Mutex::new(false), std::sync::Condvar::new());

/// Keeps the node busy until [`release`].
#[remote]
fn work() {
    peer::node::origin()
        .unwrap()
        .send("arrived", peer::node::name());
    drop(GATE.1.wait_while(GATE.0.lock().unwrap(), |open| !*open));
}

#[remote]
fn release() {
    *GATE.0.lock().unwrap() = true;
    GATE.1.notify_all();
}

/// Replaces everything that differs from run to run: the names of the nodes, and numbers.
fn plain(text: &str, nodes: &[(&str, &Peer)]) -> String {
    let mut text = text.to_owned();
    for (name, node) in nodes {
        text = text.replace(&node.node(), name);
    }
    let plain = |word: &str| {
        let digits = word
            .find(|c: char| !(c.is_ascii_digit() || c == '.'))
            .unwrap_or(word.len());
        if digits == 0 {
            word.to_owned()
        } else {
            format!("N{}", &word[digits..])
        }
    };
    text.split(' ').map(plain).collect::<Vec<_>>().join(" ")
}

#[peer_test]
async fn a_time_out_lists_missing_participants_and_their_state() -> peer::Result {
    let [here, idle, busy, elsewhere, paused] = [
        ct_peer!().await?,
        ct_peer!().await?,
        ct_peer!().await?,
        ct_peer!().await?,
        ct_peer!().await?,
    ];
    let booting = ct_peer!({ exec: ("sh", ["-c", "sleep 1000"]), wait_boot: WaitBoot::No }).await?;
    let working = beside(busy.call(work, ()));
    assert_eq!(mailbox::<String>("arrived").recv().await?, busy.node());
    let other = waits_at(&elsewhere, "other").await?;
    paused.pause().await?;
    let reported = waits(&here, "loaded", Who::All, SHORT)
        .await?
        .await??
        .unwrap_err();
    assert!(
        reported.is_barrier && reported.is_timeout && reported.reason.is_none(),
        "{reported:?}"
    );
    let names = [
        ("here", &here),
        ("idle", &idle),
        ("busy", &busy),
        ("elsewhere", &elsewhere),
        ("paused", &paused),
        ("booting", &booting),
    ];
    assert_eq!(
        plain(&reported.text, &names),
        "barrier `loaded` failed: timed out after Nms, the barrier limit of `here`
  arrived:
    `here`, Ns ago
  missing:
    `idle`: running, idle
    `busy`: running, in call `it::barrier::timeouts::work`, for Ns
    `elsewhere`: running, at barrier `other`, for Ns, in call `it::barrier::meet_aloud`, for Ns
    `paused`: running, paused
    `booting`: booting, for Ns
    the test itself
  help: the test must arrive, too; if only the nodes should meet at this barrier, use `.among_nodes()` in all participants"
    );
    // Now the test waits at another barrier, and the barrier has a number of parties.
    let mut own = pin!(peer::barrier("own"));
    arrive(&mut own).await;
    let reported = waits(&here, "loaded", Who::Parties(3), SHORT)
        .await?
        .await??
        .unwrap_err();
    says(
        plain(&reported.text, &names),
        &[
            "missing: N of N parties",
            ":\n    `idle`: ",
            "the test itself, at barrier `own`, for Ns",
        ],
    );
    booting.kill().await?;
    paused.resume().await?;
    busy.call(release, ()).await?;
    working.await??;
    // The kill of the booting node broke the other barriers.
    assert_eq!(other.await??.unwrap_err().node, Some(booting.node()));
    assert_eq!(
        own.await.unwrap_err().down_reason(),
        Some(&Reason::Killed(9))
    );
    Ok(())
}

/// A node is idle only when it has answered every call.
#[peer_test(nodes = 2)]
async fn a_call_without_a_caller_is_reported_until_it_ends(nodes: Nodes) -> peer::Result {
    let [busy, here] = &nodes[..] else {
        unreachable!()
    };
    let missing = async || -> peer::Result<String> {
        let reported = waits(here, "loaded", Who::Parties(2), SHORT)
            .await?
            .await??
            .unwrap_err();
        let text = plain(&reported.text, &[("busy", busy), ("here", here)]);
        Ok(text
            .lines()
            .find(|line| line.trim_start().starts_with("`busy`: "))
            .unwrap()
            .trim()
            .to_owned())
    };
    let working = "`busy`: running, in call `it::barrier::timeouts::work`, for Ns, its caller has \
                   stopped waiting";
    assert!(
        busy.call(work, ())
            .timeout(SHORT)
            .await
            .unwrap_err()
            .is_timeout()
    );
    mailbox::<String>("arrived").recv().await?;
    assert_eq!(missing().await?, working);
    // A call that is dropped continues in the node, too.
    let dropped = beside(busy.call(work, ()));
    mailbox::<String>("arrived").recv().await?;
    #[expect(clippy::disallowed_methods, reason = "this is no destructor")]
    dropped.abort();
    assert!(dropped.await.is_err());
    let call = working.split_once("running, ").unwrap().1;
    assert_eq!(missing().await?, format!("{working}, {call}"));
    busy.call(release, ()).await?;
    // The node finishes both calls a moment later.
    while missing().await? != "`busy`: running, idle" {}
    Ok(())
}

/// The first time-out breaks the barrier for all participants.
#[peer_test(nodes = 3)]
async fn all_participants_get_the_same_error_at_once(nodes: Nodes) -> peer::Result {
    let mut own = pin!(peer::barrier("loaded").timeout(peer::UNLIMITED));
    arrive(&mut own).await;
    let patient = waits(&nodes[0], "loaded", Who::All, peer::UNLIMITED).await?;
    let hasty = waits(&nodes[1], "loaded", Who::All, SHORT).await?;
    let error = own.await.unwrap_err();
    let (patient, hasty) = (patient.await??.unwrap_err(), hasty.await??.unwrap_err());
    assert!(error.is_timeout() && hasty.is_timeout, "{error}");
    assert_eq!(Reported::from(error), hasty);
    assert_eq!(patient, hasty);
    says(
        hasty.text.lines().next().unwrap(),
        &["300ms", &nodes[1].node()],
    );
    says(
        &hasty.text,
        &[
            "arrived:\n    the test, ",
            &format!("missing:\n    `{}`: running, idle", nodes[2].node()),
        ],
    );
    assert!(
        !hasty.text.contains("help:") && !hasty.text.contains("itself"),
        "{}",
        hasty.text
    );
    // The name is free again, and the old time-outs do not break the next barrier.
    let calls: Vec<_> = nodes
        .iter()
        .map(|node| beside(node.call(meet, ("loaded".to_owned(), Who::All))))
        .collect();
    peer::barrier("loaded").timeout(SHORT * 100).await?;
    for call in calls {
        assert_eq!(call.await??, Ok(()));
    }
    Ok(())
}

#[peer_test(nodes = 1)]
async fn with_parties_the_missing_ones_are_counted(nodes: Nodes) -> peer::Result {
    let three = Who::Parties(3);
    let node = waits(&nodes[0], "loaded", three, peer::UNLIMITED).await?;
    let error = peer::barrier("loaded")
        .parties(3)
        .timeout(SHORT)
        .await
        .unwrap_err();
    says(
        &error,
        &[
            "arrived:\n    `",
            "\n    the test, ",
            "\n  missing: 1 of 3 parties; all nodes and the test have arrived",
        ],
    );
    assert_eq!(node.await??.unwrap_err(), Reported::from(error));
    Ok(())
}
