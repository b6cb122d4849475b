//! The control messages that carry signals between processes on different nodes. See "Distribution
//! Protocol" in the ERTS documentation.
//!
//! A frame consists of its length, the byte [`PASS_THROUGH`], a control tuple, and an optional
//! payload. The tuple and the payload are terms, each with its own version byte. The first element
//! of the tuple is the number of an [`operation`].
//!
//! Terms are read with a [`Reader`], whose `skip` returns the next whole term, still encoded.
//! `DecodeError::Other` names what was expected instead of the term that was found.

use peer_base::util::buffers;

use self::operation as op;
use super::handshake::CapabilityFlags;
use crate::term::reader::{DecodeError, Reader, Token};
use crate::term::{Atom, Pid, Reference, Term, tag, writer};

mod operation;

/// The size of the big-endian length that precedes each frame.
pub(super) const LENGTH_PREFIX_BYTES: usize = 4;

/// The maximum size of a frame, in bytes.
pub(crate) const MAX_FRAME_BYTES: usize = 1 << 30;

/// The first byte of every frame that does not use the atom cache.
const PASS_THROUGH: u8 = 112;

/// The atom for those elements of a control tuple that the protocol does not use.
const UNUSED_FIELD: &str = "";

/// A process, by its pid or by its registered name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PidOrName {
    Pid(Pid),
    Name(Atom),
}

/// A control message. On the wire, its payload follows it: a message or an exit reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DistMessage {
    Send {
        to: Pid,
    },
    SendToName {
        from: Pid,
        name: Atom,
    },
    SendToAlias {
        from: Pid,
        alias: Reference,
    },
    Link {
        from: Pid,
        to: Pid,
    },
    Unlink {
        id: u64,
        from: Pid,
        to: Pid,
    },
    UnlinkAck {
        id: u64,
        from: Pid,
        to: Pid,
    },
    /// A linked process has ended.
    LinkExit {
        from: Pid,
        to: Pid,
    },
    /// An explicit exit signal, as sent by `exit(To, Reason)`.
    Exit {
        from: Pid,
        to: Pid,
    },
    Monitor {
        from: Pid,
        item: PidOrName,
        reference: Reference,
    },
    Demonitor {
        from: Pid,
        item: PidOrName,
        reference: Reference,
    },
    /// A monitored process has ended.
    Down {
        item: PidOrName,
        to: Pid,
        reference: Reference,
    },
    /// A request to spawn a process. The payload is the argument list.
    Spawn(DistSpawnRequest),
    SpawnReply {
        request: Reference,
        to: Pid,
        flags: u8,
        result: Result<Pid, Atom>,
    },
}

/// The request for a new process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DistSpawnRequest {
    /// Identifies the request in the reply. It is also the reference of the monitor, if any.
    pub request: Reference,
    pub from: Pid,
    pub group_leader: Pid,
    pub module: Atom,
    pub function: Atom,
    pub arity: u64,
    pub is_linked: bool,
    pub(crate) is_monitored: bool,
}

impl DistSpawnRequest {
    /// Returns the flags with which the spawn reply confirms the `link` and `monitor` options.
    pub(crate) fn reply_flags(&self) -> u8 {
        const LINKED: u8 = 1;
        const MONITORED: u8 = 2;

        let mut flags = 0;
        if self.is_linked {
            flags |= LINKED;
        }
        if self.is_monitored {
            flags |= MONITORED;
        }
        flags
    }

    /// Appends the control tuple of this request.
    fn append(&self, out: &mut Vec<u8>) {
        begin_tuple(out, op::SPAWN_REQUEST, 5);
        self.request.append(out);
        self.from.append(out);
        self.group_leader.append(out);

        writer::tuple(out, 3);
        writer::atom(out, self.module.as_str());
        writer::atom(out, self.function.as_str());
        writer::integer(out, self.arity.into());

        let options: &[&str] = match (self.is_linked, self.is_monitored) {
            (true, true) => &["link", "monitor"],
            (true, false) => &["link"],
            (false, true) => &["monitor"],
            (false, false) => &[],
        };
        // A list ends with nil, and the empty list is nil alone.
        if !options.is_empty() {
            writer::list(out, options.len());
            for option in options {
                writer::atom(out, option);
            }
        }
        writer::nil(out);
    }
}

fn read_pid(parts: &mut Reader<'_>) -> Result<Pid, DecodeError> {
    match Term::decode(parts.skip()?)? {
        Term::Pid(pid) => Ok(pid),
        _ => Err(DecodeError::Other("a pid")),
    }
}

fn read_reference(parts: &mut Reader<'_>) -> Result<Reference, DecodeError> {
    match Term::decode(parts.skip()?)? {
        Term::Reference(reference) => Ok(reference),
        _ => Err(DecodeError::Other("a reference")),
    }
}

fn read_atom(parts: &mut Reader<'_>) -> Result<Atom, DecodeError> {
    Ok(Atom::new(parts.atom()?.into_owned()))
}

fn read_pid_or_name(parts: &mut Reader<'_>) -> Result<PidOrName, DecodeError> {
    match Term::decode(parts.skip()?)? {
        Term::Pid(pid) => Ok(PidOrName::Pid(pid)),
        Term::Atom(name) => Ok(PidOrName::Name(name)),
        _ => Err(DecodeError::Other("a pid or a name")),
    }
}

/// Decodes a frame that is not a tick. Returns its control message and its payload, which is a term
/// without the version byte. Returns `None` for a message that concerns no local process, such as a
/// message to an alias.
pub(crate) fn decode(frame: &[u8]) -> Result<Option<(DistMessage, Vec<u8>)>, DecodeError> {
    let [PASS_THROUGH, tag::VERSION, body @ ..] = frame else {
        return Err(DecodeError::Other("a control message"));
    };

    let mut body = Reader::new(body);
    let control_tuple = body.skip()?;
    let payload_after_tuple = match body.rest() {
        [] => &[],
        [tag::VERSION, payload @ ..] => payload,
        _ => return Err(DecodeError::Other("a payload")),
    };

    let mut parts = Reader::new(control_tuple);
    parts.tuple()?;
    let operation = parts.unsigned()?;
    let Some(control) = read_message(operation, &mut parts)? else {
        return Ok(None);
    };

    // The older exit operations carry the reason inside the control tuple, not after it.
    let payload = match operation {
        op::EXIT | op::EXIT2 | op::MONITOR_P_EXIT => parts.skip()?.to_vec(),
        op::EXIT_TT | op::EXIT2_TT => {
            let _trace_token = parts.skip()?;
            parts.skip()?.to_vec()
        }
        _ => buffers::copy(payload_after_tuple),
    };
    Ok(Some((control, payload)))
}

/// Reads the elements of a control tuple that follow the operation, but not a trace token or an
/// exit reason at its end. Returns `None` for an operation that this node ignores.
fn read_message(
    operation: u64,
    parts: &mut Reader<'_>,
) -> Result<Option<DistMessage>, DecodeError> {
    let message = match operation {
        op::SEND | op::SEND_TT | op::SEND_SENDER | op::SEND_SENDER_TT => {
            let _unused_or_sender = parts.skip()?;
            DistMessage::Send {
                to: read_pid(parts)?,
            }
        }
        op::REG_SEND | op::REG_SEND_TT => {
            let from = read_pid(parts)?;
            let _unused = parts.skip()?;
            let name = read_atom(parts)?;
            DistMessage::SendToName { from, name }
        }

        op::LINK => DistMessage::Link {
            from: read_pid(parts)?,
            to: read_pid(parts)?,
        },
        op::UNLINK_ID => DistMessage::Unlink {
            id: parts.unsigned()?,
            from: read_pid(parts)?,
            to: read_pid(parts)?,
        },
        op::UNLINK_ID_ACK => DistMessage::UnlinkAck {
            id: parts.unsigned()?,
            from: read_pid(parts)?,
            to: read_pid(parts)?,
        },
        op::EXIT | op::EXIT_TT | op::PAYLOAD_EXIT | op::PAYLOAD_EXIT_TT => DistMessage::LinkExit {
            from: read_pid(parts)?,
            to: read_pid(parts)?,
        },
        op::EXIT2 | op::EXIT2_TT | op::PAYLOAD_EXIT2 | op::PAYLOAD_EXIT2_TT => DistMessage::Exit {
            from: read_pid(parts)?,
            to: read_pid(parts)?,
        },

        op::MONITOR_P => DistMessage::Monitor {
            from: read_pid(parts)?,
            item: read_pid_or_name(parts)?,
            reference: read_reference(parts)?,
        },
        op::DEMONITOR_P => DistMessage::Demonitor {
            from: read_pid(parts)?,
            item: read_pid_or_name(parts)?,
            reference: read_reference(parts)?,
        },
        op::MONITOR_P_EXIT | op::PAYLOAD_MONITOR_P_EXIT => DistMessage::Down {
            item: read_pid_or_name(parts)?,
            to: read_pid(parts)?,
            reference: read_reference(parts)?,
        },

        op::SPAWN_REQUEST | op::SPAWN_REQUEST_TT => DistMessage::Spawn(read_spawn_request(parts)?),
        op::SPAWN_REPLY | op::SPAWN_REPLY_TT => DistMessage::SpawnReply {
            request: read_reference(parts)?,
            to: read_pid(parts)?,
            flags: u8::try_from(parts.unsigned()?).unwrap_or_default(),
            result: match read_pid_or_name(parts)? {
                PidOrName::Pid(pid) => Ok(pid),
                PidOrName::Name(reason) => Err(reason),
            },
        },
        _ => return Ok(None),
    };
    Ok(Some(message))
}

/// Reads the elements of a `SPAWN_REQUEST` after its operation code:
/// `ReqId, From, GroupLeader, {Module, Function, Arity}, OptList`.
fn read_spawn_request(parts: &mut Reader<'_>) -> Result<DistSpawnRequest, DecodeError> {
    let request = read_reference(parts)?;
    let from = read_pid(parts)?;
    let group_leader = read_pid(parts)?;

    parts.tuple()?;
    let module = read_atom(parts)?;
    let function = read_atom(parts)?;
    let arity = parts.unsigned()?;

    let mut is_linked = false;
    let mut is_monitored = false;
    let mut options = Reader::new(parts.skip()?);
    if let Token::List(option_count) = options.next()? {
        for _ in 0..option_count {
            let option = options.skip()?;
            match read_option_name(option)? {
                Token::Atom(name) if name == "link" => is_linked = true,
                Token::Atom(name) if name == "monitor" => is_monitored = true,
                _ => {}
            }
        }
    }

    Ok(DistSpawnRequest {
        request,
        from,
        group_leader,
        module,
        function,
        arity,
        is_linked,
        is_monitored,
    })
}

/// Reads the name of a spawn option. An option can be a tuple such as `{monitor, ..}`, whose
/// sub-options concern only the other node.
fn read_option_name(option: &[u8]) -> Result<Token<'_>, DecodeError> {
    let mut reader = Reader::new(option);
    match reader.next()? {
        Token::Tuple(_) => reader.next(),
        name => Ok(name),
    }
}

/// Writes the header and the operation of a control tuple, after which `field_count` more elements
/// must follow.
fn begin_tuple(out: &mut Vec<u8>, operation: u64, field_count: usize) {
    writer::tuple(out, 1 + field_count);
    writer::integer(out, operation.into());
}

/// Where a frame has its payload.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PayloadPosition {
    AfterTuple,
    /// In the older form of an exit, the reason is the last element of the control tuple.
    InTuple,
}

impl PidOrName {
    /// Stands for a process whose spawn request has not been answered, so that it has no pid yet.
    pub(super) const NOT_YET_SPAWNED: Self = Self::Name(Atom::constant(""));

    pub fn append(&self, out: &mut Vec<u8>) {
        match self {
            Self::Pid(pid) => pid.append(out),
            Self::Name(name) => writer::atom(out, name.as_str()),
        }
    }
}

impl DistMessage {
    /// Returns the control message that carries an ordinary message to the process `to`.
    pub(super) fn send(from: &Pid, to: PidOrName) -> Self {
        match to {
            PidOrName::Pid(to) => Self::Send { to },
            PidOrName::Name(name) => Self::SendToName {
                from: from.clone(),
                name,
            },
        }
    }

    /// Encodes the part of this message's frame that precedes the payload. The caller must send
    /// that part and then `payload`, which is a term without the version byte. Returns `None` if
    /// the frame would exceed [`MAX_FRAME_BYTES`].
    pub(crate) fn encode_frame_head(
        &self,
        payload: &[u8],
        receiver: CapabilityFlags,
    ) -> Option<Vec<u8>> {
        let is_exit = matches!(
            self,
            Self::LinkExit { .. } | Self::Exit { .. } | Self::Down { .. }
        );
        let position = if is_exit && !receiver.has(CapabilityFlags::EXIT_PAYLOAD) {
            PayloadPosition::InTuple
        } else {
            PayloadPosition::AfterTuple
        };

        // The zeroes reserve the space of the length.
        let mut head = vec![0, 0, 0, 0, PASS_THROUGH, tag::VERSION];
        self.append(&mut head, position);
        if position == PayloadPosition::AfterTuple && !payload.is_empty() {
            head.push(tag::VERSION);
        }

        let length = head.len() - LENGTH_PREFIX_BYTES + payload.len();
        if length > MAX_FRAME_BYTES {
            return None;
        }
        let prefix = u32::try_from(length).ok()?.to_be_bytes();
        head[..LENGTH_PREFIX_BYTES].copy_from_slice(&prefix);
        Some(head)
    }

    /// Appends the control tuple. If the payload belongs in the tuple, the last element is left for
    /// the caller to write.
    fn append(&self, out: &mut Vec<u8>, position: PayloadPosition) {
        match self {
            Self::Send { to } => {
                begin_tuple(out, op::SEND, 2);
                writer::atom(out, UNUSED_FIELD);
                to.append(out);
            }
            Self::SendToName { from, name } => {
                begin_tuple(out, op::REG_SEND, 3);
                from.append(out);
                writer::atom(out, UNUSED_FIELD);
                writer::atom(out, name.as_str());
            }
            Self::SendToAlias { from, alias } => {
                begin_tuple(out, op::ALIAS_SEND, 2);
                from.append(out);
                alias.append(out);
            }

            Self::Link { from, to } => {
                begin_tuple(out, op::LINK, 2);
                from.append(out);
                to.append(out);
            }
            Self::Unlink { id, from, to } => {
                begin_tuple(out, op::UNLINK_ID, 3);
                writer::integer(out, (*id).into());
                from.append(out);
                to.append(out);
            }
            Self::UnlinkAck { id, from, to } => {
                begin_tuple(out, op::UNLINK_ID_ACK, 3);
                writer::integer(out, (*id).into());
                from.append(out);
                to.append(out);
            }
            Self::LinkExit { from, to } => {
                match position {
                    PayloadPosition::InTuple => begin_tuple(out, op::EXIT, 3),
                    PayloadPosition::AfterTuple => begin_tuple(out, op::PAYLOAD_EXIT, 2),
                }
                from.append(out);
                to.append(out);
            }
            Self::Exit { from, to } => {
                match position {
                    PayloadPosition::InTuple => begin_tuple(out, op::EXIT2, 3),
                    PayloadPosition::AfterTuple => begin_tuple(out, op::PAYLOAD_EXIT2, 2),
                }
                from.append(out);
                to.append(out);
            }

            Self::Monitor {
                from,
                item,
                reference,
            } => {
                begin_tuple(out, op::MONITOR_P, 3);
                from.append(out);
                item.append(out);
                reference.append(out);
            }
            Self::Demonitor {
                from,
                item,
                reference,
            } => {
                begin_tuple(out, op::DEMONITOR_P, 3);
                from.append(out);
                item.append(out);
                reference.append(out);
            }
            Self::Down {
                item,
                to,
                reference,
            } => {
                match position {
                    PayloadPosition::InTuple => begin_tuple(out, op::MONITOR_P_EXIT, 4),
                    PayloadPosition::AfterTuple => begin_tuple(out, op::PAYLOAD_MONITOR_P_EXIT, 3),
                }
                item.append(out);
                to.append(out);
                reference.append(out);
            }

            Self::Spawn(spawn) => spawn.append(out),
            Self::SpawnReply {
                request,
                to,
                flags,
                result,
            } => {
                begin_tuple(out, op::SPAWN_REPLY, 4);
                request.append(out);
                to.append(out);
                writer::integer(out, (*flags).into());
                match result {
                    Ok(pid) => pid.append(out),
                    Err(reason) => writer::atom(out, reason.as_str()),
                }
            }
        }
    }

    /// Returns the reply that the sender must receive when the destination node is not connected,
    /// or `None` if this message needs no reply. A link, a monitor or a spawn fails as if the
    /// remote process had exited.
    pub(crate) fn reply_if_unreachable(self) -> Option<Self> {
        match self {
            Self::Link { from, to } => Some(Self::LinkExit { from: to, to: from }),
            Self::Monitor {
                from,
                item,
                reference,
            } => Some(Self::Down {
                item,
                to: from,
                reference,
            }),
            Self::Spawn(DistSpawnRequest { request, from, .. }) => Some(Self::Down {
                item: PidOrName::NOT_YET_SPAWNED,
                to: from,
                reference: request,
            }),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn some_pid(id: u32) -> Pid {
        Pid {
            node: Atom::new("a@localhost"),
            id,
            serial: 7,
            creation: 9,
        }
    }

    fn sample_messages() -> Vec<DistMessage> {
        let from = some_pid(1);
        let to = some_pid(u32::MAX);
        let reference = Reference {
            node: Atom::new("b@localhost"),
            creation: 5,
            numbers: vec![1, 2, 3],
        };
        let by_name = PidOrName::Name(Atom::new("rex"));
        let spawn = |is_linked, is_monitored| {
            DistMessage::Spawn(DistSpawnRequest {
                request: reference.clone(),
                from: from.clone(),
                group_leader: to.clone(),
                module: Atom::new("erpc"),
                function: Atom::new("execute_call"),
                arity: 4,
                is_linked,
                is_monitored,
            })
        };
        let spawned = |result| DistMessage::SpawnReply {
            request: reference.clone(),
            to: to.clone(),
            flags: 2,
            result,
        };

        vec![
            DistMessage::Link {
                from: from.clone(),
                to: to.clone(),
            },
            DistMessage::Unlink {
                id: u64::MAX,
                from: from.clone(),
                to: to.clone(),
            },
            DistMessage::UnlinkAck {
                id: 1,
                from: from.clone(),
                to: to.clone(),
            },
            DistMessage::LinkExit {
                from: from.clone(),
                to: to.clone(),
            },
            DistMessage::Exit {
                from: from.clone(),
                to: to.clone(),
            },
            DistMessage::Send { to: to.clone() },
            DistMessage::SendToName {
                from: from.clone(),
                name: Atom::new("größe"),
            },
            DistMessage::Monitor {
                from: from.clone(),
                item: by_name.clone(),
                reference: reference.clone(),
            },
            DistMessage::Demonitor {
                from: from.clone(),
                item: PidOrName::Pid(to.clone()),
                reference: reference.clone(),
            },
            DistMessage::Down {
                item: by_name,
                to: to.clone(),
                reference: reference.clone(),
            },
            spawn(false, false),
            spawn(true, false),
            spawn(true, true),
            spawned(Ok(from.clone())),
            spawned(Err(Atom::new("badopt"))),
        ]
    }

    /// Checks only that decoding does not panic. A truncated payload is detected later, by its
    /// receiver.
    fn decode_damaged_copies(frame: &[u8]) {
        for index in 0..frame.len() {
            let _ = decode(&frame[..index]);
            for byte in [0, 1, 97, 104, 108, 110, 131, 255] {
                let mut broken = frame.to_vec();
                broken[index] = byte;
                let _ = decode(&broken);
            }
        }
    }

    #[test]
    fn messages_survive_the_wire() {
        // An old receiver lacks the flag `EXIT_PAYLOAD`.
        let new = CapabilityFlags::EXIT_PAYLOAD;
        let old = CapabilityFlags::SPAWN;

        for control in sample_messages() {
            for (payload, receiver) in [(&[][..], new), (&[97, 5], new), (&[97, 5], old)] {
                let mut frame = control.encode_frame_head(payload, receiver).unwrap();
                frame.extend_from_slice(payload);
                assert_eq!(
                    frame[..4],
                    u32::try_from(frame.len() - 4).unwrap().to_be_bytes()
                );
                assert_eq!(
                    decode(&frame[4..]).unwrap().unwrap(),
                    (control.clone(), payload.to_vec())
                );
                decode_damaged_copies(&frame[LENGTH_PREFIX_BYTES..]);
            }
        }
    }

    #[test]
    fn traced_exits_have_their_reason_behind_the_token() {
        let from = some_pid(1);
        let to = some_pid(2);
        let link_exit = DistMessage::LinkExit {
            from: from.clone(),
            to: to.clone(),
        };
        let exit = DistMessage::Exit {
            from: from.clone(),
            to: to.clone(),
        };

        for (operation, control) in [(13, link_exit), (18, exit)] {
            let message = Term::new(&(operation, &from, &to, "token", 5))
                .unwrap()
                .to_binary();
            assert_eq!(
                decode(&[&[PASS_THROUGH], &*message].concat()),
                Ok(Some((control, vec![97, 5])))
            );
        }
    }

    #[test]
    fn other_messages_are_ignored_and_other_bytes_refused() {
        assert_eq!(
            decode(&[PASS_THROUGH, 131, 104, 2, 97, 99, 97, 0]),
            Ok(None)
        );
        for bytes in [
            &[][..],
            &[112],
            &[112, 131],
            &[112, 131, 97, 1],
            &[112, 131, 104, 1, 97, 1],
            &[131, 68, 0],
        ] {
            assert!(decode(bytes).is_err(), "{bytes:?}");
        }
    }
}
