//! Injects the faults of clocks. A clock outlives the node's process, so these faults need no turn
//! on the node.

use std::sync::Arc;

use peer_node::diag::error::Error;
use peer_report::facts::clock_fault::ClockFault;
use peer_runtime::Clocks;
use peer_runtime::control::peer::Peer;
use peer_runtime::faults::clock::ClockSkip;
use peer_runtime::verdicts::pending_warning::PendingWarning;

use super::Injector;
use crate::clock::{self, ActiveFault, NodeClock};
use crate::nemesis::nodes::member::NotHealed;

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
        if let ClockFault::Skip(time) = fault {
            let skip = ClockSkip {
                duration: time,
                is_stepped: false,
                patience: None,
            };
            let skipping =
                async { clock::skip_as_fault(Clocks::of(hit).devices(skip)?, time).await };
            let finished = skipping
                .await
                .map_err(|error| self.not_begun(index, error))?;
            finished.band.set_detail(remark);
            self.last(index, Some(|| {})).await;
            self.judge_clocks(index, &[&finished.unnoticed], took_effect);
            return Ok(());
        }
        let mut active: Vec<Arc<ActiveFault>> = Vec::new();
        let begun = hit.iter().try_for_each(|node| {
            on_clock(node, |clock| clock.begin(OPERATION, fault)).map(|it| active.push(it))
        });
        active
            .iter()
            .for_each(|fault| fault.band.set_detail(remark));
        if begun.is_ok() {
            self.last(index, Some(|| {})).await;
        }
        let mut healed = Ok(());
        for (node, fault) in hit.iter().zip(&active) {
            healed = healed.and(on_clock(node, |clock| clock.end(Some(fault))));
        }
        self.judge_clocks(
            index,
            &Vec::from_iter(active.iter().map(|fault| &fault.unread)),
            took_effect,
        );
        begun.map_err(|error| self.not_begun(index, error))?;
        healed.map_err(|error| {
            self.not_healed(NotHealed {
                steps: vec![index],
                error,
            })
        })
    }

    fn judge_clocks(&self, index: usize, unread: &[&PendingWarning], took_effect: impl FnOnce()) {
        let is_read = unread
            .iter()
            .any(|caveat| caveat.active_message().is_none());
        if is_read || self.is_excused(index) {
            unread.iter().for_each(|caveat| caveat.withdraw());
        }
        // A fault with a warning of its own needs no second one.
        if is_read || !self.is_excused(index) {
            took_effect();
        }
    }
}

fn on_clock<T>(node: &Peer, act: impl FnOnce(&NodeClock) -> Result<T, Error>) -> Result<T, Error> {
    act(NodeClock::of(&**node.clock().device(OPERATION)?)).map_err(|error| error.on(node.node()))
}
