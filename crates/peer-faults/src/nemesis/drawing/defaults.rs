//! Fills in the faults and the delays that a test has left to the nemesis.

use std::time::Duration;

use peer_disk::Moment;
use peer_runtime::verdicts::pending_warning::WarningMessage;

use crate::nemesis::bad_fault::BadFault;
use crate::nemesis::fault::{Aim, Fault};
use crate::nemesis::nodes::cluster::Cluster;
use crate::nemesis::schedule::Event;
use crate::seed::Drawing;

/// Returns the faults for which a listed one stands. `defaults` is the result of [`faults`].
pub(crate) fn filled(
    listed: Fault,
    defaults: &[Fault],
    drawing: Drawing,
) -> Result<Vec<Fault>, BadFault> {
    match &listed {
        Fault {
            is_defaults: true,
            is_torn: false,
            stops_node: false,
            aim: Aim::Usual,
            event: None,
            delay: None,
            ..
        } => Ok(defaults
            .iter()
            .map(|fault| Fault {
                lasting: listed.lasting.clone(),
                ..fault.clone()
            })
            .collect()),
        Fault {
            is_defaults: true, ..
        } => Err(BadFault::Rule(
            "`Fault::defaults()` takes only `lasting(..)`",
        )),
        Fault {
            event: Some(Event::Sync(moment, _)),
            delay: None,
            ..
        } if *moment == Moment::Before || drawing >= Drawing::Holding => {
            Ok(vec![listed.after(Duration::ZERO..Duration::ZERO)])
        }
        _ => Ok(vec![listed]),
    }
}

/// Returns the warning about a default fault that only some of the nodes could take.
pub(crate) fn left_out(cluster: &Cluster) -> Option<WarningMessage> {
    let (with, without): (Vec<_>, Vec<_>) = cluster
        .nodes
        .iter()
        .partition(|node| node.handle.has_disk());
    with.first()
        .and(without.first())
        .map(|node| WarningMessage::PowerLossLeftOut(node.handle.id().display_name().to_owned()))
}

/// A change of these lists changes the schedules of stored seeds, and so needs a new [`Drawing`].
pub(crate) fn faults<'a>(
    cluster: &Cluster,
    roles: impl Iterator<Item = &'a str>,
    drawing: Drawing,
) -> Vec<Fault> {
    let (has_network, has_disks) = (
        cluster.net.is_some() && cluster.nodes.len() > 1,
        cluster.has_disks(),
    );
    let mut faults = vec![Fault::kill(), Fault::pause()];
    faults.extend(has_network.then(Fault::partition));
    faults.extend(has_disks.then(|| Fault::power_off().of_all()));
    for role in roles.filter(|_| drawing >= Drawing::WithRoles) {
        // The test has not asked for these faults, so it must not fail because their role is
        // vacant.
        let cut_off = if has_network {
            Fault::isolate()
        } else {
            Fault::pause()
        };
        let pause = (has_network && drawing == Drawing::Combined).then(Fault::pause);
        let aimed = [Fault::kill(), cut_off].into_iter().chain(pause);
        faults.extend(aimed.map(|fault| Fault {
            aim: Aim::Preferably(role.to_owned()),
            ..fault
        }));
    }
    if drawing.is_varied() {
        faults.extend(has_network.then(Fault::isolate));
        faults.extend(has_network.then(|| Fault::delay(Duration::from_millis(100))));
        faults.extend(has_disks.then(Fault::power_off));
    }
    if drawing == Drawing::Combined && has_disks {
        faults.push(Fault::delay_syncs(Duration::from_millis(150)).of_all());
    }
    faults
}
