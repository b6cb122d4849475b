//! The table of this node's processes, with their names, links and monitors. The table does no I/O:
//! each change returns the control messages that must be sent.

use std::collections::{HashMap, HashSet};

use peer_base::util::buffers;
use tokio::sync::mpsc::UnboundedSender;

use super::control::{DistMessage, PidOrName};
use super::encoded::atom;
use crate::term::reader::Reader;
use crate::term::{Atom, Pid, Reference};

/// An event that a process receives. The terms are encoded without the version byte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InboxEvent {
    Message(Vec<u8>),
    /// A linked process has exited, or a process has sent an exit signal.
    Exit {
        from: Pid,
        reason: Vec<u8>,
    },
    /// A monitored process has ended.
    Down {
        reference: Reference,
        item: PidOrName,
        reason: Vec<u8>,
    },
    /// A spawn request has succeeded. The exit of the new process arrives later as an
    /// [`InboxEvent::Down`].
    Spawned {
        request: Reference,
    },
}

/// An outgoing control message with its destination node, which can be the local node.
#[derive(Debug)]
pub(super) struct OutgoingSignal {
    pub(super) node: Atom,
    pub(super) control: DistMessage,
    pub(super) payload: Vec<u8>,
}

impl OutgoingSignal {
    /// Creates a message that is addressed to the node on which `pid` runs.
    pub(super) fn new(pid: &Pid, control: DistMessage, payload: Vec<u8>) -> Self {
        Self {
            node: pid.node.clone(),
            control,
            payload,
        }
    }
}

#[derive(Debug)]
struct ProcessEntry {
    inbox: UnboundedSender<InboxEvent>,
    links: HashSet<Pid>,
    /// The ID of each unlink request that the other process has not yet acknowledged.
    pending_unlinks: HashMap<Pid, u64>,
    /// The processes that monitor this process. Each entry holds the pid of the monitoring process,
    /// and the pid or name that its monitor request used for this process.
    monitored_by: HashMap<Reference, (Pid, PidOrName)>,
    /// The processes that this process monitors. A process whose spawn request is still pending is
    /// recorded with an empty name.
    monitors: HashMap<Reference, (Atom, PidOrName)>,
}

#[derive(Debug)]
pub(super) struct ErlangProcessTable {
    node: Atom,
    creation: u32,
    last_process: u64,
    last_reference: u64,
    processes: HashMap<(u32, u32), ProcessEntry>,
    names: HashMap<Atom, (u32, u32)>,
    /// Whether the node has stopped. No new processes are added after that.
    is_closed: bool,
}

impl ErlangProcessTable {
    pub(super) fn new(node: Atom, creation: u32) -> Self {
        let (processes, names) = Default::default();
        Self {
            node,
            creation,
            last_process: 0,
            last_reference: 0,
            processes,
            names,
            is_closed: false,
        }
    }

    /// Creates a process, whose events arrive at `inbox`.
    pub(super) fn create(&mut self, inbox: UnboundedSender<InboxEvent>) -> Pid {
        self.last_process += 1;
        let number = self.last_process;
        // Split the counter into `id` (low half) and `serial` (high half). Since OTP 24, both have
        // 32 bits in the distribution protocol.
        #[expect(clippy::cast_possible_truncation, reason = "it splits the number")]
        let (id, serial) = (number as u32, (number >> 32) as u32);
        if !self.is_closed {
            let (links, unlinks, watchers, watched) = Default::default();
            self.processes.insert(
                (id, serial),
                ProcessEntry {
                    inbox,
                    links,
                    pending_unlinks: unlinks,
                    monitored_by: watchers,
                    monitors: watched,
                },
            );
        }
        Pid {
            node: self.node.clone(),
            id,
            serial,
            creation: self.creation,
        }
    }

    pub(super) fn new_reference(&mut self) -> Reference {
        self.last_reference += 1;
        let number = self.last_reference;
        // An Erlang reference consists of several numbers, and the first of them holds only 18
        // bits. So split the counter across three numbers.
        let parts = [
            number & 0x3_ffff,
            (number >> 18) & 0xffff_ffff,
            number >> 50,
        ];
        let numbers = parts
            .iter()
            .map(|part| u32::try_from(*part).unwrap_or_default())
            .collect();
        Reference {
            node: self.node.clone(),
            creation: self.creation,
            numbers,
        }
    }

    /// Gives a process a name. Returns whether the name was free and the process exists.
    pub(super) fn register(&mut self, name: Atom, pid: &Pid) -> bool {
        let is_free = !self.names.contains_key(&name) && self.find(pid).is_some();
        if is_free {
            self.names.insert(name, (pid.id, pid.serial));
        }
        is_free
    }

    pub(super) fn whereis(&self, name: &Atom) -> Option<Pid> {
        let (id, serial) = *self.names.get(name)?;
        Some(Pid {
            node: self.node.clone(),
            id,
            serial,
            creation: self.creation,
        })
    }

    pub(super) fn is_alive(&mut self, pid: &Pid) -> bool {
        self.find(pid).is_some()
    }

    fn find(&mut self, pid: &Pid) -> Option<&mut ProcessEntry> {
        let is_ours = pid.node == self.node && pid.creation == self.creation;
        self.processes
            .get_mut(&(pid.id, pid.serial))
            .filter(|_| is_ours)
    }

    fn find_by_pid_or_name(&mut self, item: &PidOrName) -> Option<&mut ProcessEntry> {
        match item {
            PidOrName::Pid(pid) => self.find(pid),
            PidOrName::Name(name) => self.processes.get_mut(self.names.get(name)?),
        }
    }

    /// Delivers an event to a process. The event is dropped if the process has ended.
    fn deliver(&mut self, pid: &Pid, event: InboxEvent) {
        if let Some(process) = self.find(pid) {
            // The send fails for a process that only runs one function, because nothing reads its
            // inbox.
            let _ = process.inbox.send(event);
        }
    }

    /// Handles a control message for a process of this node.
    pub(super) fn receive(
        &mut self,
        control: DistMessage,
        payload: Vec<u8>,
    ) -> Vec<OutgoingSignal> {
        match control {
            DistMessage::Send { to } => self.deliver(&to, InboxEvent::Message(payload)),
            DistMessage::SendToName { name, .. } => {
                if let Some(pid) = self.whereis(&name) {
                    self.deliver(&pid, InboxEvent::Message(payload));
                }
            }
            DistMessage::Link { from, to } => {
                let Some(process) = self.find(&to) else {
                    let exit = DistMessage::LinkExit {
                        from: to,
                        to: from.clone(),
                    };
                    return vec![OutgoingSignal::new(&from, exit, atom("noproc"))];
                };
                // Ignore the link request if the local process has sent an unlink request that is
                // not acknowledged yet. That unlink request will remove the link on the other side.
                if !process.pending_unlinks.contains_key(&from) {
                    process.links.insert(from);
                }
            }
            DistMessage::Unlink { id, from, to } => {
                if let Some(process) = self.find(&to) {
                    process.links.remove(&from);
                }
                let answer = DistMessage::UnlinkAck {
                    id,
                    from: to,
                    to: from.clone(),
                };
                return vec![OutgoingSignal::new(&from, answer, Vec::new())];
            }
            DistMessage::LinkExit { from, to } => {
                if self
                    .find(&to)
                    .is_some_and(|process| process.links.remove(&from))
                {
                    return self.deliver_exit(from, &to, payload);
                }
            }
            DistMessage::Exit { from, to } if is_atom(&payload, "kill") => {
                self.deliver(
                    &to,
                    InboxEvent::Exit {
                        from,
                        reason: atom("killed"),
                    },
                );
                return self.end(&to, &atom("killed"));
            }
            DistMessage::Exit { from, to } => return self.deliver_exit(from, &to, payload),
            DistMessage::Monitor {
                from,
                item,
                reference,
            } => {
                let Some(process) = self.find_by_pid_or_name(&item) else {
                    let down = DistMessage::Down {
                        item,
                        to: from.clone(),
                        reference,
                    };
                    return vec![OutgoingSignal::new(&from, down, atom("noproc"))];
                };
                process.monitored_by.insert(reference, (from, item));
            }
            DistMessage::Demonitor {
                item, reference, ..
            } => {
                if let Some(process) = self.find_by_pid_or_name(&item) {
                    process.monitored_by.remove(&reference);
                }
            }
            DistMessage::Down {
                item,
                to,
                reference,
            } => {
                if self
                    .find(&to)
                    .is_some_and(|process| process.monitors.remove(&reference).is_some())
                {
                    self.deliver(
                        &to,
                        InboxEvent::Down {
                            reference,
                            item,
                            reason: payload,
                        },
                    );
                }
            }
            DistMessage::SpawnReply {
                request,
                to,
                result,
                ..
            } => return self.handle_spawn_reply(request, to, result),
            DistMessage::UnlinkAck { id, from, to } => {
                if let Some(process) = self
                    .find(&to)
                    .filter(|process| process.pending_unlinks.get(&from) == Some(&id))
                {
                    process.pending_unlinks.remove(&from);
                }
            }
            // The table handles neither: `Cluster` handles spawn requests, and local processes have
            // no aliases.
            DistMessage::Spawn(_) | DistMessage::SendToAlias { .. } => {}
        }
        Vec::new()
    }

    /// Delivers an exit signal to the inbox of the process `to`. A process that was spawned to run
    /// one function is an exception, because nothing reads its inbox. The signal ends such a
    /// process, unless the reason is `normal`.
    fn deliver_exit(&mut self, from: Pid, to: &Pid, reason: Vec<u8>) -> Vec<OutgoingSignal> {
        if self
            .find(to)
            .is_some_and(|process| process.inbox.is_closed())
            && !is_atom(&reason, "normal")
        {
            return self.end(to, &reason);
        }
        self.deliver(to, InboxEvent::Exit { from, reason });
        Vec::new()
    }

    fn handle_spawn_reply(
        &mut self,
        request: Reference,
        to: Pid,
        result: Result<Pid, Atom>,
    ) -> Vec<OutgoingSignal> {
        let watched = self
            .find(&to)
            .and_then(|process| process.monitors.get_mut(&request));
        match (watched, result) {
            (Some((_, item)), Ok(pid)) => {
                *item = PidOrName::Pid(pid);
                self.deliver(&to, InboxEvent::Spawned { request });
            }
            // The process that sent the spawn request has ended, so remove its monitor on the new
            // process.
            (None, Ok(pid)) => {
                let demonitor = DistMessage::Demonitor {
                    from: to,
                    item: PidOrName::Pid(pid.clone()),
                    reference: request,
                };
                return vec![OutgoingSignal::new(&pid, demonitor, Vec::new())];
            }
            (_, Err(reason)) => {
                let down = DistMessage::Down {
                    item: PidOrName::Name(Atom::new("")),
                    to,
                    reference: request,
                };
                return self.receive(down, atom(reason.as_str()));
            }
        }
        Vec::new()
    }

    /// Links the local process `pid` to the process `other`.
    pub(super) fn link(&mut self, pid: &Pid, other: &Pid) -> Vec<OutgoingSignal> {
        let Some(process) = self.find(pid) else {
            return Vec::new();
        };
        process.pending_unlinks.remove(other);
        process.links.insert(other.clone());
        vec![OutgoingSignal::new(
            other,
            DistMessage::Link {
                from: pid.clone(),
                to: other.clone(),
            },
            Vec::new(),
        )]
    }

    pub(super) fn unlink(&mut self, pid: &Pid, other: &Pid) -> Vec<OutgoingSignal> {
        // The unlink ID only has to differ from the IDs of other pending unlinks between these
        // processes.
        self.last_reference += 1;
        let id = self.last_reference;
        let Some(process) = self.find(pid) else {
            return Vec::new();
        };
        if !process.links.remove(other) {
            return Vec::new();
        }
        process.pending_unlinks.insert(other.clone(), id);
        let unlink = DistMessage::Unlink {
            id,
            from: pid.clone(),
            to: other.clone(),
        };
        vec![OutgoingSignal::new(other, unlink, Vec::new())]
    }

    /// Records that `pid` monitors the process `item` on `node`. Returns the reference to use in
    /// the monitor request.
    pub(super) fn add_monitor(&mut self, pid: &Pid, node: &Atom, item: PidOrName) -> Reference {
        let reference = self.new_reference();
        if let Some(process) = self.find(pid) {
            process
                .monitors
                .insert(reference.clone(), (node.clone(), item));
        }
        reference
    }

    pub(super) fn demonitor(&mut self, pid: &Pid, reference: &Reference) -> Vec<OutgoingSignal> {
        let watched = self
            .find(pid)
            .and_then(|process| process.monitors.remove(reference));
        watched
            .and_then(|watched| demonitor_signal(pid, reference.clone(), watched))
            .into_iter()
            .collect()
    }

    /// Ends a process: its links and monitors receive the reason.
    pub(super) fn end(&mut self, pid: &Pid, reason: &[u8]) -> Vec<OutgoingSignal> {
        if self.find(pid).is_none() {
            return Vec::new();
        }
        let Some(process) = self.processes.remove(&(pid.id, pid.serial)) else {
            return Vec::new();
        };
        self.names.retain(|_, named| *named != (pid.id, pid.serial));
        let exits = process.links.into_iter().map(|to| {
            let exit = DistMessage::LinkExit {
                from: pid.clone(),
                to: to.clone(),
            };
            OutgoingSignal::new(&to, exit, reason.to_vec())
        });
        let downs = process
            .monitored_by
            .into_iter()
            .map(|(reference, (to, item))| {
                let down = DistMessage::Down {
                    item,
                    to: to.clone(),
                    reference,
                };
                OutgoingSignal::new(&to, down, buffers::copy(reason))
            });
        let watched = process.monitors.into_iter();
        let others =
            watched.filter_map(|(reference, watched)| demonitor_signal(pid, reference, watched));
        exits.chain(downs).chain(others).collect()
    }

    /// Handles the loss of `node`: every link and monitor to a process on that node fires with the
    /// reason `noconnection`.
    pub(super) fn handle_node_down(&mut self, node: &Atom) {
        for process in self.processes.values_mut() {
            process
                .monitored_by
                .retain(|_, (watcher, _)| watcher.node != *node);
            process
                .pending_unlinks
                .retain(|other, _| other.node != *node);
            let links = process.links.extract_if(|link| link.node == *node);
            let exits = links.map(|from| InboxEvent::Exit {
                from,
                reason: atom("noconnection"),
            });
            let watched = process.monitors.extract_if(|_, (on, _)| on == node);
            let downs = watched.map(|(reference, (_, item))| InboxEvent::Down {
                reference,
                item,
                reason: atom("noconnection"),
            });
            for event in exits.chain(downs) {
                // The send fails if nothing reads the process's inbox, which is harmless.
                let _ = process.inbox.send(event);
            }
        }
    }

    /// Removes all processes without notifying their links and monitors.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.processes.clear();
        self.names.clear();
    }
}

/// Whether `term` is the atom `name`. The term is decoded first, because an atom has several
/// encodings.
fn is_atom(term: &[u8], name: &str) -> bool {
    Reader::new(term).atom().is_ok_and(|atom| atom == name)
}

/// Builds the `Demonitor` message for a monitor. Returns `None` if the monitored process has not
/// been spawned yet.
fn demonitor_signal(
    pid: &Pid,
    reference: Reference,
    (node, item): (Atom, PidOrName),
) -> Option<OutgoingSignal> {
    let is_known = item != PidOrName::Name(Atom::new(""));
    let control = DistMessage::Demonitor {
        from: pid.clone(),
        item,
        reference,
    };
    is_known.then(|| OutgoingSignal {
        node,
        control,
        payload: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

    use super::*;

    fn other(id: u32) -> Pid {
        Pid {
            node: Atom::new("other@host"),
            id,
            serial: 0,
            creation: 77,
        }
    }

    fn table() -> (ErlangProcessTable, Pid, UnboundedReceiver<InboxEvent>) {
        let mut table = ErlangProcessTable::new(Atom::new("own@host"), 5);
        let (inbox, events) = unbounded_channel();
        let pid = table.create(inbox);
        (table, pid, events)
    }

    #[test]
    fn a_link_and_a_monitor_report_the_end() {
        let (mut table, pid, _events) = table();
        assert!(
            table.register(Atom::new("name"), &pid) && !table.register(Atom::new("name"), &pid)
        );
        let reference = Reference {
            node: Atom::new("other@host"),
            creation: 1,
            numbers: vec![1],
        };
        let by_name = PidOrName::Name(Atom::new("name"));
        table.receive(
            DistMessage::Link {
                from: other(1),
                to: pid.clone(),
            },
            Vec::new(),
        );
        let monitor = DistMessage::Monitor {
            from: other(2),
            item: by_name.clone(),
            reference: reference.clone(),
        };
        table.receive(monitor, Vec::new());
        let sent: Vec<_> = table
            .end(&pid, &atom("bye"))
            .into_iter()
            .map(|sent| (sent.control, sent.payload))
            .collect();
        assert_eq!(
            sent,
            [
                (
                    DistMessage::LinkExit {
                        from: pid.clone(),
                        to: other(1)
                    },
                    atom("bye")
                ),
                (
                    DistMessage::Down {
                        item: by_name,
                        to: other(2),
                        reference
                    },
                    atom("bye")
                ),
            ]
        );
        assert_eq!(table.whereis(&Atom::new("name")), None);
        // The process has ended, so a new link fails with `noproc`.
        let sent = table.receive(
            DistMessage::Link {
                from: other(1),
                to: pid,
            },
            Vec::new(),
        );
        assert_eq!(sent[0].payload, atom("noproc"));
    }

    #[test]
    fn a_lost_node_ends_links_and_monitors_once() {
        let (mut table, pid, mut events) = table();
        table.link(&pid, &other(1));
        let reference = table.add_monitor(&pid, &Atom::new("other@host"), PidOrName::Pid(other(2)));
        table.handle_node_down(&Atom::new("third@host"));
        assert!(events.try_recv().is_err());
        table.handle_node_down(&Atom::new("other@host"));
        table.handle_node_down(&Atom::new("other@host"));
        let reason = atom("noconnection");
        assert_eq!(
            events.try_recv().unwrap(),
            InboxEvent::Exit {
                from: other(1),
                reason: reason.clone()
            }
        );
        assert_eq!(
            events.try_recv().unwrap(),
            InboxEvent::Down {
                reference,
                item: PidOrName::Pid(other(2)),
                reason
            }
        );
        assert!(events.try_recv().is_err());
    }

    #[test]
    fn an_exit_after_an_unlink_is_ignored() {
        let (mut table, pid, mut events) = table();
        table.link(&pid, &other(1));
        assert_eq!(table.unlink(&pid, &other(1)).len(), 1);
        table.receive(
            DistMessage::LinkExit {
                from: other(1),
                to: pid.clone(),
            },
            atom("late"),
        );
        assert!(events.try_recv().is_err());
        let sent = table.receive(
            DistMessage::Exit {
                from: other(1),
                to: pid.clone(),
            },
            atom("kill"),
        );
        assert!(sent.is_empty());
        assert_eq!(
            events.try_recv().unwrap(),
            InboxEvent::Exit {
                from: other(1),
                reason: atom("killed")
            }
        );
        assert!(table.find(&pid).is_none());
    }

    #[test]
    fn references_and_pids_of_a_former_life_are_others() {
        let (mut table, pid, mut events) = table();
        assert_ne!(table.new_reference(), table.new_reference());
        table.receive(
            DistMessage::Send {
                to: Pid {
                    creation: 4,
                    ..pid.clone()
                },
            },
            atom("old"),
        );
        assert!(events.try_recv().is_err());
        table.receive(DistMessage::Send { to: pid }, atom("new"));
        assert_eq!(events.try_recv().unwrap(), InboxEvent::Message(atom("new")));
    }
}
