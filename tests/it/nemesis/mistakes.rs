//! Faults and schedules that the nemesis refuses.

use std::future::ready;

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;
use support::schedules::{idle_fault, playing};
use support::{DEADLINE, SHORT, says};

#[peer_test(nodes = 2)]
async fn mistakes_are_refused_before_the_workload_starts(nodes: Nodes) {
    let with = |fault| Nemesis::new(&nodes).faults([Fault::pause(), fault]);
    let mistakes = [
        (with(Fault::isolate()), "the fault `isolate`: add `network`"),
        (with(Fault::power_off()), "`disks`"),
        (
            with(Fault::kill().of("leader")),
            "there is no role `leader`",
        ),
        (with(Fault::kill().of("old leader")), "cannot be a role"),
        (with(Fault::kill().of_any(3)), "cannot hit 3 of 2 nodes"),
        (
            with(Fault::kill().lasting(DEADLINE..SHORT)),
            "must not end before it starts",
        ),
        (
            playing(&nodes, "kill 2 for 1s"),
            "line 2, `kill 2 for 1s`: the nodes have the ranks 0 to 1",
        ),
        (with(Fault::ring()), "the fault `ring`: add `network`"),
        (with(Fault::ring().of_any(2)), "it takes no target"),
        (
            with(Fault::kill().stops_node()),
            "only `Fault::custom(..)` takes `stops_node()`",
        ),
        (with(Fault::kill()).beside([Fault::power_off()]), "`disks`"),
        (
            with(Fault::flip_bit("*")),
            "has no directory of its own; add `own_dirs`",
        ),
        (
            with(Fault::truncate("../*")),
            "the fault `truncate \"../*\"`: the pattern must stay in the node's directory",
        ),
        (
            playing(&nodes, "flip_bit 1 /tmp/* 0 for 1s"),
            "line 2, `flip_bit 1 /tmp/* 0 for 1s`: the pattern must stay",
        ),
        (
            playing(&nodes, "custom leave 0 for 1s"),
            "line 2, `custom leave 0 for 1s`: there is no custom fault `leave`",
        ),
        (
            with(idle_fault("leave")).beside([idle_fault("Leave")]),
            "two different custom faults have the name",
        ),
        (
            with(idle_fault("a\nb")),
            "cannot be the name of a custom fault",
        ),
        (
            with(Fault::slow(1.0)),
            "the share must be above 0 and below 1",
        ),
        (
            with(Fault::kill().when(" ")),
            "cannot be the text of a trigger",
        ),
        (with(Fault::kill().when_synced("wal/*")), "`disks`"),
        (
            with(Fault::kill().after(SHORT..SHORT)),
            "`after(..)` needs `when(..)`",
        ),
        (
            playing(&nodes, "kill 0 for 1s where leader is 0"),
            "there is no role `leader`",
        ),
        (
            playing(&nodes, "kill it for 1s"),
            "`it` is the node of an event",
        ),
        (
            with(Fault::kill().of("mastr")).role("master", || ready(nodes.first())),
            "or write `master`",
        ),
        (Nemesis::new(&[]), "no nodes"),
    ];

    for (nemesis, expected) in mistakes {
        let workload = async { panic!("the workload started") };
        let failure = nemesis.run(SHORT, workload).await.unwrap_err();
        says(failure, &[expected]);
    }
}
