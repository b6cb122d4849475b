//! The control messages that carry signals between processes on different nodes. See "Distribution
//! Protocol" in the ERTS documentation.

use peer_base::util::buffers;

use super::handshake::CapabilityFlags;
use crate::term::reader::{Problem, Reader, Token};
use crate::term::{Atom, Pid, Reference, Term, tag, writer};

/// The maximum size of a frame, in bytes.
pub(crate) const MAX_FRAME_BYTES: usize = 1 << 30;

/// The first byte of every frame that does not use the atom cache.
const PASS_THROUGH: u8 = 112;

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
        u8::from(self.is_linked) | u8::from(self.is_monitored) << 1
    }
}

fn read_pid(parts: &mut Reader<'_>) -> Result<Pid, Problem> {
    match Term::decode(parts.skip()?)? {
        Term::Pid(pid) => Ok(pid),
        _ => Err(Problem::Other("a pid")),
    }
}

fn read_reference(parts: &mut Reader<'_>) -> Result<Reference, Problem> {
    match Term::decode(parts.skip()?)? {
        Term::Reference(reference) => Ok(reference),
        _ => Err(Problem::Other("a reference")),
    }
}

fn read_atom(parts: &mut Reader<'_>) -> Result<Atom, Problem> {
    Ok(Atom::new(parts.atom()?.into_owned()))
}

fn read_pid_or_name(parts: &mut Reader<'_>) -> Result<PidOrName, Problem> {
    match Term::decode(parts.skip()?)? {
        Term::Pid(pid) => Ok(PidOrName::Pid(pid)),
        Term::Atom(name) => Ok(PidOrName::Name(name)),
        _ => Err(Problem::Other("a pid or a name")),
    }
}

/// Decodes a frame that is not a tick. Returns its control message and its payload, which is a term
/// without the version byte. Returns `None` for a message that concerns no local process, such as a
/// message to an alias.
pub(crate) fn decode(frame: &[u8]) -> Result<Option<(DistMessage, Vec<u8>)>, Problem> {
    let [PASS_THROUGH, tag::VERSION, rest @ ..] = frame else {
        return Err(Problem::Other("a control message"));
    };
    let mut rest = Reader::new(rest);
    let mut parts = Reader::new(rest.skip()?);
    let payload = match rest.rest() {
        [] => &[],
        [tag::VERSION, payload @ ..] => payload,
        _ => return Err(Problem::Other("a payload")),
    };
    parts.tuple()?;
    let operation = parts.unsigned()?;
    // Several operation numbers share a match arm. For example, the traced variant of an operation
    // differs only by a trace token at the end.
    let control = match operation {
        1 => DistMessage::Link {
            from: read_pid(&mut parts)?,
            to: read_pid(&mut parts)?,
        },
        2 | 12 | 22 | 23 => {
            parts.skip()?;
            DistMessage::Send {
                to: read_pid(&mut parts)?,
            }
        }
        // These older exit operations carry the reason inside the control tuple, not in the
        // payload.
        3 | 8 | 13 | 18 => {
            let (from, to) = (read_pid(&mut parts)?, read_pid(&mut parts)?);
            if matches!(operation, 13 | 18) {
                let _trace_token = parts.skip()?;
            }
            let control = if matches!(operation, 3 | 13) {
                DistMessage::LinkExit { from, to }
            } else {
                DistMessage::Exit { from, to }
            };
            return Ok(Some((control, parts.skip()?.to_vec())));
        }
        21 => {
            let (item, to, reference) = (
                read_pid_or_name(&mut parts)?,
                read_pid(&mut parts)?,
                read_reference(&mut parts)?,
            );
            return Ok(Some((
                DistMessage::Down {
                    item,
                    to,
                    reference,
                },
                parts.skip()?.to_vec(),
            )));
        }
        6 | 16 => {
            let from = read_pid(&mut parts)?;
            parts.skip()?;
            DistMessage::SendToName {
                from,
                name: read_atom(&mut parts)?,
            }
        }
        19 => DistMessage::Monitor {
            from: read_pid(&mut parts)?,
            item: read_pid_or_name(&mut parts)?,
            reference: read_reference(&mut parts)?,
        },
        20 => DistMessage::Demonitor {
            from: read_pid(&mut parts)?,
            item: read_pid_or_name(&mut parts)?,
            reference: read_reference(&mut parts)?,
        },
        24 | 25 => DistMessage::LinkExit {
            from: read_pid(&mut parts)?,
            to: read_pid(&mut parts)?,
        },
        26 | 27 => DistMessage::Exit {
            from: read_pid(&mut parts)?,
            to: read_pid(&mut parts)?,
        },
        28 => DistMessage::Down {
            item: read_pid_or_name(&mut parts)?,
            to: read_pid(&mut parts)?,
            reference: read_reference(&mut parts)?,
        },
        29 | 30 => DistMessage::Spawn(read_spawn_request(&mut parts)?),
        31 | 32 => {
            let (request, to) = (read_reference(&mut parts)?, read_pid(&mut parts)?);
            let flags = u8::try_from(parts.unsigned()?).unwrap_or_default();
            let result = match read_pid_or_name(&mut parts)? {
                PidOrName::Pid(pid) => Ok(pid),
                PidOrName::Name(reason) => Err(reason),
            };
            DistMessage::SpawnReply {
                request,
                to,
                flags,
                result,
            }
        }
        35 => DistMessage::Unlink {
            id: parts.unsigned()?,
            from: read_pid(&mut parts)?,
            to: read_pid(&mut parts)?,
        },
        36 => DistMessage::UnlinkAck {
            id: parts.unsigned()?,
            from: read_pid(&mut parts)?,
            to: read_pid(&mut parts)?,
        },
        _ => return Ok(None),
    };
    Ok(Some((control, buffers::copy(payload))))
}

fn read_spawn_request(parts: &mut Reader<'_>) -> Result<DistSpawnRequest, Problem> {
    let (request, from, leader) = (read_reference(parts)?, read_pid(parts)?, read_pid(parts)?);
    parts.tuple()?;
    let (module, function, arity) = (read_atom(parts)?, read_atom(parts)?, parts.unsigned()?);
    let mut spawn = DistSpawnRequest {
        request,
        from,
        group_leader: leader,
        module,
        function,
        arity,
        is_linked: false,
        is_monitored: false,
    };
    let mut options = Reader::new(parts.skip()?);
    if let Token::List(items) = options.next()? {
        for _ in 0..items {
            let mut option = Reader::new(options.skip()?);
            // An option can be a tuple such as `{monitor, ..}`. Read only its name, since its
            // sub-options concern the other node.
            if let Token::Tuple(_) = option.clone().next()? {
                option.next()?;
            }
            match option.next()? {
                Token::Atom(name) if name == "link" => spawn.is_linked = true,
                Token::Atom(name) if name == "monitor" => spawn.is_monitored = true,
                _ => {}
            }
        }
    }
    Ok(spawn)
}

impl PidOrName {
    pub fn append(&self, out: &mut Vec<u8>) {
        match self {
            Self::Pid(pid) => pid.append(out),
            Self::Name(name) => writer::atom(out, name.as_str()),
        }
    }
}

impl DistMessage {
    /// Encodes the part of this message's frame that precedes the payload. The caller must send
    /// that part and then `payload`, which is a term without the version byte. Returns `None` if
    /// the frame would exceed [`MAX_FRAME_BYTES`].
    pub(crate) fn encode_frame_head(
        &self,
        payload: &[u8],
        receiver: CapabilityFlags,
    ) -> Option<Vec<u8>> {
        let mut out = vec![0, 0, 0, 0, PASS_THROUGH, tag::VERSION];
        // In the older form of an exit, the reason is the last item of the tuple.
        let has_reason = matches!(
            self,
            Self::LinkExit { .. } | Self::Exit { .. } | Self::Down { .. }
        ) && !receiver.has(CapabilityFlags::EXIT_PAYLOAD);
        self.append(&mut out, has_reason);
        if !payload.is_empty() && !has_reason {
            out.push(tag::VERSION);
        }
        let length = out.len() - 4 + payload.len();
        let prefix = u32::try_from(length)
            .ok()
            .filter(|_| length <= MAX_FRAME_BYTES)?;
        out[..4].copy_from_slice(&prefix.to_be_bytes());
        Some(out)
    }

    fn append(&self, out: &mut Vec<u8>, has_reason: bool) {
        /// Writes the tuple header and the operation number. `parts` is the number of elements that
        /// follow.
        fn begin(out: &mut Vec<u8>, operation: i128, parts: usize) {
            writer::tuple(out, parts + 1);
            writer::integer(out, operation);
        }
        let mut pids = |operation, first: &Pid, second: &Pid| {
            begin(out, operation, 2 + usize::from(has_reason));
            first.append(out);
            second.append(out);
        };
        match self {
            Self::Link { from, to } => pids(1, from, to),
            Self::LinkExit { from, to } => pids(if has_reason { 3 } else { 24 }, from, to),
            Self::Exit { from, to } => pids(if has_reason { 8 } else { 26 }, from, to),
            Self::Send { to } => {
                begin(out, 2, 2);
                writer::atom(out, "");
                to.append(out);
            }
            Self::SendToName { from, name } => {
                begin(out, 6, 3);
                from.append(out);
                writer::atom(out, "");
                writer::atom(out, name.as_str());
            }
            Self::SendToAlias { from, alias } => {
                begin(out, 33, 2);
                from.append(out);
                alias.append(out);
            }
            Self::Unlink { id, from, to } | Self::UnlinkAck { id, from, to } => {
                begin(
                    out,
                    if matches!(self, Self::Unlink { .. }) {
                        35
                    } else {
                        36
                    },
                    3,
                );
                writer::integer(out, (*id).into());
                from.append(out);
                to.append(out);
            }
            Self::Monitor {
                from,
                item,
                reference,
            }
            | Self::Demonitor {
                from,
                item,
                reference,
            } => {
                begin(
                    out,
                    if matches!(self, Self::Monitor { .. }) {
                        19
                    } else {
                        20
                    },
                    3,
                );
                from.append(out);
                item.append(out);
                reference.append(out);
            }
            Self::Down {
                item,
                to,
                reference,
            } => {
                begin(
                    out,
                    if has_reason { 21 } else { 28 },
                    3 + usize::from(has_reason),
                );
                item.append(out);
                to.append(out);
                reference.append(out);
            }
            Self::Spawn(spawn) => {
                begin(out, 29, 5);
                spawn.request.append(out);
                spawn.from.append(out);
                spawn.group_leader.append(out);
                writer::tuple(out, 3);
                writer::atom(out, spawn.module.as_str());
                writer::atom(out, spawn.function.as_str());
                writer::integer(out, spawn.arity.into());
                let options = [("link", spawn.is_linked), ("monitor", spawn.is_monitored)];
                let options: Vec<_> = options.iter().filter(|(_, is_set)| *is_set).collect();
                if !options.is_empty() {
                    writer::list(out, options.len());
                    options.iter().for_each(|(name, _)| writer::atom(out, name));
                }
                writer::nil(out);
            }
            Self::SpawnReply {
                request,
                to,
                flags,
                result,
            } => {
                begin(out, 31, 4);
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
    /// or `None` if this message needs no reply.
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
                item: PidOrName::Name(Atom::new("")),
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

    #[test]
    fn messages_survive_the_wire() {
        let (from, to) = (some_pid(1), some_pid(u32::MAX));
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
        for control in [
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
        ] {
            let (new, old) = (CapabilityFlags::EXIT_PAYLOAD, CapabilityFlags::SPAWN);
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
                for at in 4..frame.len() {
                    // Check only that decoding does not panic. A truncated payload is detected
                    // later, by its receiver.
                    let _ = decode(&frame[4..at]);
                    for byte in [0, 1, 97, 104, 108, 110, 131, 255] {
                        let mut broken = frame.clone();
                        broken[at] = byte;
                        let _ = decode(&broken[4..]);
                    }
                }
            }
        }
    }

    #[test]
    fn traced_exits_have_their_reason_behind_the_token() {
        let (from, to) = (some_pid(1), some_pid(2));
        let linked = DistMessage::LinkExit {
            from: from.clone(),
            to: to.clone(),
        };
        for (operation, control) in [
            (13, linked),
            (
                18,
                DistMessage::Exit {
                    from: from.clone(),
                    to: to.clone(),
                },
            ),
        ] {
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
