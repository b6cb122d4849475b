//! The faults of a test that lists none.

use std::time::Duration;

use super::cluster::Cluster;
use super::fault::{Aim, Fault};
use crate::seed::Drawing;

/// A change of these lists changes the schedules of stored seeds, and so needs a new [`Drawing`].
pub(super) fn faults<'a>(cluster: &Cluster, roles: impl Iterator<Item = &'a str>, drawing: Drawing) -> Vec<Fault> {
    let (has_network, has_disks) = (cluster.net.is_some() && cluster.nodes.len() > 1, cluster.has_disks());
    let mut faults = vec![Fault::kill(), Fault::pause()];
    faults.extend(has_network.then(Fault::partition));
    faults.extend(has_disks.then(|| Fault::power_off().of_all()));
    for role in roles.filter(|_| drawing >= Drawing::WithRoles) {
        // The test has not asked for these faults, so it must not fail because their role is vacant.
        let cut_off = if has_network { Fault::isolate() } else { Fault::pause() };
        faults.extend([Fault::kill(), cut_off].map(|fault| Fault { aim: Aim::Preferably(role.to_owned()), ..fault }));
    }
    if drawing == Drawing::Varied {
        faults.extend(has_network.then(Fault::isolate));
        faults.extend(has_network.then(|| Fault::delay(Duration::from_millis(100))));
        faults.extend(has_disks.then(Fault::power_off));
    }
    faults
}
