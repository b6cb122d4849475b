//! The table of this node's processes, with their names, links and monitors. The table does no I/O:
//! each change returns the control messages that must be sent.
//!
//! The processes are Erlang processes. A *link* tells each of two processes about the exit of the
//! other, while a *monitor* tells only its watcher.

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

    /// Creates the signal that sends an encoded message to a process.
    pub(super) fn message(to: &Pid, message: Vec<u8>) -> Self {
        Self::new(to, DistMessage::Send { to: to.clone() }, message)
    }
}

/// The part of a pid that differs between the processes of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ProcessKey {
    id: u32,
    serial: u32,
}

impl ProcessKey {
    fn of(pid: &Pid) -> Self {
        Self {
            id: pid.id,
            serial: pid.serial,
        }
    }
}

/// A monitor that another process has on a local process.
#[derive(Debug)]
struct IncomingMonitor {
    watcher: Pid,
    /// The pid or name that the monitor request used for the local process.
    item: PidOrName,
}

/// A monitor that a local process has on the process `item` of `node`.
#[derive(Debug)]
struct OutgoingMonitor {
    node: Atom,
    /// It is [`PidOrName::NOT_YET_SPAWNED`] while a spawn request is pending.
    item: PidOrName,
}

#[derive(Debug)]
struct ProcessEntry {
    inbox: UnboundedSender<InboxEvent>,
    links: HashSet<Pid>,
    /// The ID of each unlink request that the other process has not yet acknowledged.
    pending_unlinks: HashMap<Pid, u64>,
    monitored_by: HashMap<Reference, IncomingMonitor>,
    monitors: HashMap<Reference, OutgoingMonitor>,
}

#[derive(Debug)]
pub(super) struct ErlangProcessTable {
    node: Atom,
    creation: u32,
    last_process: u64,
    last_reference: u64,
    processes: HashMap<ProcessKey, ProcessEntry>,
    names: HashMap<Atom, ProcessKey>,
    /// Whether the node has stopped. No new processes are added after that.
    is_closed: bool,
}

impl ErlangProcessTable {
    pub(super) fn new(node: Atom, creation: u32) -> Self {
        Self {
            node,
            creation,
            last_process: 0,
            last_reference: 0,
            processes: HashMap::new(),
            names: HashMap::new(),
            is_closed: false,
        }
    }

    /// Creates a process, whose events arrive at `inbox`. After the node has stopped, the returned
    /// pid is that of a process that has already ended.
    pub(super) fn create(&mut self, inbox: UnboundedSender<InboxEvent>) -> Pid {
        self.last_process += 1;
        let number = self.last_process;
        // Split the counter into `id` (low half) and `serial` (high half). Since OTP 24, both have
        // 32 bits in the distribution protocol.
        #[expect(clippy::cast_possible_truncation, reason = "it splits the number")]
        let key = ProcessKey {
            id: number as u32,
            serial: (number >> 32) as u32,
        };

        if !self.is_closed {
            let process = ProcessEntry {
                inbox,
                links: HashSet::new(),
                pending_unlinks: HashMap::new(),
                monitored_by: HashMap::new(),
                monitors: HashMap::new(),
            };
            self.processes.insert(key, process);
        }
        self.pid_of(key)
    }

    fn pid_of(&self, key: ProcessKey) -> Pid {
        Pid {
            node: self.node.clone(),
            id: key.id,
            serial: key.serial,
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
        if self.names.contains_key(&name) || !self.is_alive(pid) {
            return false;
        }
        self.names.insert(name, ProcessKey::of(pid));
        true
    }

    /// Returns the process that is registered as `name`.
    pub(super) fn whereis(&self, name: &Atom) -> Option<Pid> {
        self.names.get(name).map(|key| self.pid_of(*key))
    }

    pub(super) fn is_alive(&mut self, pid: &Pid) -> bool {
        self.find(pid).is_some()
    }

    /// Returns `None` if the process has ended, or belongs to another node or an earlier run.
    fn find(&mut self, pid: &Pid) -> Option<&mut ProcessEntry> {
        if pid.node != self.node || pid.creation != self.creation {
            return None;
        }
        self.processes.get_mut(&ProcessKey::of(pid))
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

    /// Handles a control message for a process of this node. Returns the signals that result.
    pub(super) fn receive(
        &mut self,
        control: DistMessage,
        payload: Vec<u8>,
    ) -> Vec<OutgoingSignal> {
        match control {
            DistMessage::Link { from, to } => return self.handle_link(from, to),
            DistMessage::Unlink { id, from, to } => return self.handle_unlink(id, &from, to),
            DistMessage::LinkExit { from, to } => return self.handle_link_exit(from, &to, payload),
            DistMessage::Exit { from, to } => return self.handle_exit(from, &to, payload),
            DistMessage::Monitor {
                from,
                item,
                reference,
            } => return self.handle_monitor(from, item, reference),
            DistMessage::SpawnReply {
                request,
                to,
                result,
                ..
            } => return self.handle_spawn_reply(request, to, result),

            // The remaining messages never cause a signal.
            DistMessage::Send { to } => self.deliver(&to, InboxEvent::Message(payload)),
            DistMessage::SendToName { name, .. } => {
                if let Some(pid) = self.whereis(&name) {
                    self.deliver(&pid, InboxEvent::Message(payload));
                }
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
            } => self.fire_monitor(&to, reference, item, payload),
            DistMessage::UnlinkAck { id, from, to } => {
                if let Some(process) = self.find(&to)
                    && process.pending_unlinks.get(&from) == Some(&id)
                {
                    process.pending_unlinks.remove(&from);
                }
            }
            // `LocalNode` handles spawn requests, and local processes have no aliases.
            DistMessage::Spawn(_) | DistMessage::SendToAlias { .. } => {}
        }
        Vec::new()
    }

    /// Links the process `local` to `sender`. If it does not exist, answers with the exit `noproc`.
    fn handle_link(&mut self, sender: Pid, local: Pid) -> Vec<OutgoingSignal> {
        let Some(process) = self.find(&local) else {
            let exit = DistMessage::LinkExit {
                from: local,
                to: sender.clone(),
            };
            return vec![OutgoingSignal::new(&sender, exit, atom("noproc"))];
        };

        // Ignore the link request if the local process has sent an unlink request that is not
        // acknowledged yet. That unlink request will remove the link on the other side.
        if !process.pending_unlinks.contains_key(&sender) {
            process.links.insert(sender);
        }
        Vec::new()
    }

    /// Removes a link. The request is always acknowledged, because `sender` ignores new links from
    /// `local` until then.
    fn handle_unlink(&mut self, id: u64, sender: &Pid, local: Pid) -> Vec<OutgoingSignal> {
        if let Some(process) = self.find(&local) {
            process.links.remove(sender);
        }

        let acknowledgement = DistMessage::UnlinkAck {
            id,
            from: local,
            to: sender.clone(),
        };
        vec![OutgoingSignal::new(sender, acknowledgement, Vec::new())]
    }

    /// Tells the local process `to` that `from` has exited, unless it has removed the link
    /// meanwhile.
    fn handle_link_exit(&mut self, from: Pid, to: &Pid, reason: Vec<u8>) -> Vec<OutgoingSignal> {
        let Some(process) = self.find(to) else {
            return Vec::new();
        };

        let was_linked = process.links.remove(&from);
        if was_linked {
            self.deliver_exit(from, to, reason)
        } else {
            Vec::new()
        }
    }

    /// Handles an explicit exit signal. The reason `kill` ends any process, with the reason
    /// `killed`.
    fn handle_exit(&mut self, from: Pid, to: &Pid, reason: Vec<u8>) -> Vec<OutgoingSignal> {
        if !is_atom(&reason, "kill") {
            return self.deliver_exit(from, to, reason);
        }

        let event = InboxEvent::Exit {
            from,
            reason: atom("killed"),
        };
        self.deliver(to, event);
        self.end(to, &atom("killed"))
    }

    /// Lets `watcher` monitor the local process `item`. If that does not exist, the monitor fires
    /// at once with `noproc`.
    fn handle_monitor(
        &mut self,
        watcher: Pid,
        item: PidOrName,
        reference: Reference,
    ) -> Vec<OutgoingSignal> {
        let Some(process) = self.find_by_pid_or_name(&item) else {
            let down = DistMessage::Down {
                item,
                to: watcher.clone(),
                reference,
            };
            return vec![OutgoingSignal::new(&watcher, down, atom("noproc"))];
        };

        let monitor = IncomingMonitor { watcher, item };
        process.monitored_by.insert(reference, monitor);
        Vec::new()
    }

    /// Tells the local process `watcher` that `item` has ended, unless it has removed the monitor.
    fn fire_monitor(
        &mut self,
        watcher: &Pid,
        reference: Reference,
        item: PidOrName,
        reason: Vec<u8>,
    ) {
        let Some(process) = self.find(watcher) else {
            return;
        };

        let monitor = process.monitors.remove(&reference);
        if monitor.is_some() {
            let event = InboxEvent::Down {
                reference,
                item,
                reason,
            };
            self.deliver(watcher, event);
        }
    }

    /// Delivers an exit signal to the inbox of the process `to`. A process that was spawned to run
    /// one function is an exception, because nothing reads its inbox. The signal ends such a
    /// process, unless the reason is `normal`.
    fn deliver_exit(&mut self, from: Pid, to: &Pid, reason: Vec<u8>) -> Vec<OutgoingSignal> {
        if let Some(process) = self.find(to)
            && process.inbox.is_closed()
            && !is_atom(&reason, "normal")
        {
            return self.end(to, &reason);
        }

        self.deliver(to, InboxEvent::Exit { from, reason });
        Vec::new()
    }

    /// Handles the answer to a spawn request, whose reference also identifies the monitor on the
    /// new process.
    fn handle_spawn_reply(
        &mut self,
        request: Reference,
        requester: Pid,
        result: Result<Pid, Atom>,
    ) -> Vec<OutgoingSignal> {
        let new_pid = match result {
            Ok(pid) => pid,
            Err(reason) => {
                let reason = atom(reason.as_str());
                self.fire_monitor(&requester, request, PidOrName::NOT_YET_SPAWNED, reason);
                return Vec::new();
            }
        };

        if let Some(process) = self.find(&requester)
            && let Some(monitor) = process.monitors.get_mut(&request)
        {
            monitor.item = PidOrName::Pid(new_pid);
            self.deliver(&requester, InboxEvent::Spawned { request });
            return Vec::new();
        }

        // The requester has ended or has no such monitor, so remove the monitor on the other node.
        let demonitor = DistMessage::Demonitor {
            from: requester,
            item: PidOrName::Pid(new_pid.clone()),
            reference: request,
        };
        vec![OutgoingSignal::new(&new_pid, demonitor, Vec::new())]
    }

    /// Links the local process `pid` to the process `other`.
    pub(super) fn link(&mut self, pid: &Pid, other: &Pid) -> Vec<OutgoingSignal> {
        let Some(process) = self.find(pid) else {
            return Vec::new();
        };
        // The new link supersedes an unlink that is not acknowledged yet.
        process.pending_unlinks.remove(other);
        process.links.insert(other.clone());

        let link = DistMessage::Link {
            from: pid.clone(),
            to: other.clone(),
        };
        vec![OutgoingSignal::new(other, link, Vec::new())]
    }

    /// Removes the link from the local process `pid` to `other`. The unlink is pending until
    /// `other` acknowledges it.
    pub(super) fn unlink(&mut self, pid: &Pid, other: &Pid) -> Vec<OutgoingSignal> {
        // The unlink ID only has to differ from the IDs of other pending unlinks between these
        // processes.
        self.last_reference += 1;
        let id = self.last_reference;

        let Some(process) = self.find(pid) else {
            return Vec::new();
        };
        let was_linked = process.links.remove(other);
        if !was_linked {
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
            let monitor = OutgoingMonitor {
                node: node.clone(),
                item,
            };
            process.monitors.insert(reference.clone(), monitor);
        }
        reference
    }

    pub(super) fn demonitor(&mut self, pid: &Pid, reference: &Reference) -> Vec<OutgoingSignal> {
        let Some(process) = self.find(pid) else {
            return Vec::new();
        };
        let Some(monitor) = process.monitors.remove(reference) else {
            return Vec::new();
        };
        Vec::from_iter(demonitor_signal(pid, reference.clone(), monitor))
    }

    /// Ends a process: its links and monitors receive the reason.
    pub(super) fn end(&mut self, pid: &Pid, reason: &[u8]) -> Vec<OutgoingSignal> {
        // The key alone could also match a pid of another node, or of an earlier run.
        if !self.is_alive(pid) {
            return Vec::new();
        }
        let key = ProcessKey::of(pid);
        let Some(process) = self.processes.remove(&key) else {
            return Vec::new();
        };
        self.names.retain(|_, owner| *owner != key);

        let mut signals = Vec::new();
        for linked in process.links {
            let exit = DistMessage::LinkExit {
                from: pid.clone(),
                to: linked.clone(),
            };
            signals.push(OutgoingSignal::new(&linked, exit, reason.to_vec()));
        }
        for (reference, IncomingMonitor { watcher, item }) in process.monitored_by {
            let down = DistMessage::Down {
                item,
                to: watcher.clone(),
                reference,
            };
            signals.push(OutgoingSignal::new(&watcher, down, buffers::copy(reason)));
        }
        for (reference, monitor) in process.monitors {
            if let Some(demonitor) = demonitor_signal(pid, reference, monitor) {
                signals.push(demonitor);
            }
        }
        signals
    }

    /// Handles the loss of `node`: every link and monitor to a process on that node fires with the
    /// reason `noconnection`.
    pub(super) fn handle_node_down(&mut self, node: &Atom) {
        for process in self.processes.values_mut() {
            process
                .monitored_by
                .retain(|_, monitor| monitor.watcher.node != *node);
            process
                .pending_unlinks
                .retain(|other, _| other.node != *node);

            // The sends fail for a process that only runs one function, because nothing reads its
            // inbox. Unlike in `deliver_exit`, that process is not ended before its function
            // returns.
            for from in process.links.extract_if(|linked| linked.node == *node) {
                let reason = atom("noconnection");
                let _ = process.inbox.send(InboxEvent::Exit { from, reason });
            }
            let lost_monitors = process
                .monitors
                .extract_if(|_, monitor| monitor.node == *node);
            for (reference, monitor) in lost_monitors {
                let _ = process.inbox.send(InboxEvent::Down {
                    reference,
                    item: monitor.item,
                    reason: atom("noconnection"),
                });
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
/// been spawned yet. `handle_spawn_reply` removes that monitor when the pid is known.
fn demonitor_signal(
    watcher: &Pid,
    reference: Reference,
    monitor: OutgoingMonitor,
) -> Option<OutgoingSignal> {
    if monitor.item == PidOrName::NOT_YET_SPAWNED {
        return None;
    }

    let control = DistMessage::Demonitor {
        from: watcher.clone(),
        item: monitor.item,
        reference,
    };
    Some(OutgoingSignal {
        node: monitor.node,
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
