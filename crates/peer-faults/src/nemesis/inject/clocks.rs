//! Injects the faults of clocks. A clock outlives the node's process, so these faults need no turn on the node.

use std::sync::Arc;

use peer_node::diag::error::Error;
use peer_report::facts::clock_fault::ClockFault;
use peer_runtime::origin::Peer;

use super::Injector;
use crate::clock::{ActiveFault, NodeClock};
use crate::nemesis::member::NotHealed;

const OPERATION: &str = "a clock fault";

impl Injector<'_> {
    pub(super) async fn run_clock(
        &self,
        index: usize,
        fault: ClockFault,
        hit: &[Peer],
        remark: &str,
        took_effect: impl FnOnce(),
    ) -> Result<(), Error> {
        let mut active: Vec<Arc<ActiveFault>> = Vec::new();
        let begun = hit
            .iter()
            .try_for_each(|node| on_clock(node, |clock| clock.begin(OPERATION, fault)).map(|it| active.push(it)));
        active.iter().for_each(|fault| fault.band.remark(remark));
        if begun.is_ok() {
            self.last(index, Some(|| {})).await;
        }
        let mut healed = Ok(());
        for (node, fault) in hit.iter().zip(&active) {
            healed = healed.and(on_clock(node, |clock| clock.end(Some(fault))));
        }
        let is_read = active.iter().any(|fault| fault.unread.standing().is_none());
        if is_read || self.is_excused(index) {
            active.iter().for_each(|fault| fault.unread.withdraw());
        }
        // A fault with a warning of its own needs no second one.
        if is_read || !self.is_excused(index) {
            took_effect();
        }
        begun.map_err(|error| self.not_begun(index, error))?;
        healed.map_err(|error| self.not_healed(NotHealed { steps: vec![index], error }))
    }
}

fn on_clock<T>(node: &Peer, act: impl FnOnce(&NodeClock) -> Result<T, Error>) -> Result<T, Error> {
    act(NodeClock::of(node.clock().device(OPERATION)?)).map_err(|error| error.on(node.node()))
}
