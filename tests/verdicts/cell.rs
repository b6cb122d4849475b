//! One cell of the matrix: a test in which a peer dies, and the test does one thing with that peer.

use std::future::ready;

use peer::history::{History, RegisterInput, RegisterOutput, Registers};
use peer::nemesis::Nemesis;
use peer::prelude::*;
use support::DEADLINE;
use tokio::sync::Notify;

use crate::operations::{OPERATIONS, perform, waits};
use crate::subject::{DEATHS, Death, Kind, Subject};

/// When the operation begins, relative to the death.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timing {
    Before,
    During,
    After,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Context {
    Body,
    History,
    /// In the workload of a nemesis that has the peer among its nodes.
    Nemesis,
    /// In a history, in the workload of a nemesis for other nodes.
    HistoryBesideNemesis,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Cell {
    pub(crate) kind: Kind,
    pub(crate) death: Death,
    pub(crate) methods: &'static [&'static str],
    pub(crate) timing: Timing,
    pub(crate) context: Context,
}

/// The comment of a cell whose operation told it that the peer is down.
pub(crate) const TOLD: &str = "the operation showed the end";

pub(crate) fn cells(kinds: &[Kind]) -> Vec<Cell> {
    let mut cells = Vec::new();
    for (&kind, death) in kinds
        .iter()
        .flat_map(|kind| DEATHS.map(|death| (kind, death)))
    {
        for (methods, timing) in OPERATIONS
            .iter()
            .flat_map(|it| [Timing::Before, Timing::During, Timing::After].map(|at| (*it, at)))
        {
            let contexts = [
                Context::Body,
                Context::History,
                Context::Nemesis,
                Context::HistoryBesideNemesis,
            ];
            cells.extend(contexts.map(|context| Cell {
                kind,
                death,
                methods,
                timing,
                context,
            }));
        }
    }
    cells
}

impl Cell {
    /// Whether the test ends the peer before it can die. A peer on another host has no disk, and so
    /// no power.
    pub(crate) fn prevents_death(&self) -> bool {
        let is_power_loss = self.methods == ["power_off"] && self.kind != Kind::Remote;
        self.timing == Timing::Before
            && (is_power_loss || matches!(self.methods, ["stop" | "kill" | "signal"]))
    }

    pub(crate) async fn run(&self) -> peer::Result {
        let subject = Subject::start(self.kind, self.needs_disk()).await?;
        if matches!(self.context, Context::Body | Context::History) {
            return self.play(&subject).await;
        }
        let spare = ct_peer!({ program: ("sleep", ["1000"]) }).await?;
        let nodes = [spare.clone(), subject.peer.clone()];
        let nodes = if self.context == Context::Nemesis {
            &nodes[..]
        } else {
            &nodes[..1]
        };
        let has_begun = Notify::new();
        let workload = async {
            has_begun.notified().await;
            self.play(&subject).await
        };
        Nemesis::new(nodes)
            .role("spare", || (has_begun.notify_one(), ready(Some(&spare))).1)
            .schedule("peer schedule 1\npause spare for 1h\nend")
            .run(Duration::ZERO, workload)
            .await
    }

    pub(crate) fn needs_disk(&self) -> bool {
        matches!(self.methods, ["power_off" | "disk", ..])
    }

    async fn play(&self, subject: &Subject) -> peer::Result {
        let mut trigger = subject.arm().await?;
        match self.timing {
            Timing::Before if self.prevents_death() => self.operate(subject).await,
            Timing::Before if waits(self.methods[0]) => {
                // The first future is polled first.
                tokio::join!(
                    self.operate(subject),
                    subject.begin_to_die(&mut trigger, self.death)
                )
                .1?;
            }
            Timing::Before => {
                self.operate(subject).await;
                if matches!(self.methods, ["restart" | "restart_with"]) {
                    trigger = subject.arm().await?;
                }
                subject.begin_to_die(&mut trigger, self.death).await?;
            }
            Timing::During | Timing::After => {
                subject.begin_to_die(&mut trigger, self.death).await?;
                if self.timing == Timing::After {
                    subject.is_down().await;
                }
                self.operate(subject).await;
            }
        }
        Ok(())
    }

    async fn operate(&self, subject: &Subject) {
        let operation = async {
            for method in self.methods {
                if perform(method, subject).await {
                    peer::comment(TOLD);
                    return Err("the peer is down");
                }
            }
            Ok(RegisterOutput::Done)
        };
        if matches!(self.context, Context::Body | Context::Nemesis) {
            let _ = operation.await;
            return;
        }
        let history = History::<Registers<u64>>::new().timeout(2 * DEADLINE);
        history
            .client(0)
            .call("x", RegisterInput::Write(1), operation)
            .await;
        let _ = history.verdict();
    }
}
