//! The control messages that carry signals between processes on different nodes. See "Distribution
//! Protocol" in the ERTS documentation.

use peer_base::util::buffers;

use super::handshake::Capabilities;
use crate::term::reader::{Problem, Reader, Token};
use crate::term::{Atom, Pid, Reference, Term, tag, writer};

/// The maximum size of a frame, in bytes.
pub(crate) const LARGEST: usize = 1 << 30;

/// The first byte of every frame that does not use the atom cache.
const PASS_THROUGH: u8 = 112;

/// A process, by its pid or by its registered name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    Pid(Pid),
    Name(Atom),
}

/// A control message. On the wire, its payload follows it: a message or an exit reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Control {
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
    Unlinked {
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
        item: Item,
        reference: Reference,
    },
    Demonitor {
        from: Pid,
        item: Item,
        reference: Reference,
    },
    /// A monitored process has ended.
    Down {
        item: Item,
        to: Pid,
        reference: Reference,
    },
    /// A request to spawn a process. The payload is the argument list.
    Spawn(Spawn),
    Spawned {
        request: Reference,
        to: Pid,
        flags: u8,
        result: Result<Pid, Atom>,
    },
}

/// The request for a new process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Spawn {
    pub request: Reference,
    pub from: Pid,
    pub leader: Pid,
    pub module: Atom,
    pub function: Atom,
    pub arity: u64,
    pub is_linked: bool,
    pub(crate) is_monitored: bool,
}

impl Spawn {
    /// Returns the flags with which the spawn reply confirms the `link` and `monitor` options.
    pub(crate) fn flags(&self) -> u8 {
        u8::from(self.is_linked) | u8::from(self.is_monitored) << 1
    }
}

fn pid(parts: &mut Reader<'_>) -> Result<Pid, Problem> {
    match Term::decode(parts.skip()?)? {
        Term::Pid(pid) => Ok(pid),
        _ => Err(Problem::Other("a pid")),
    }
}

fn reference(parts: &mut Reader<'_>) -> Result<Reference, Problem> {
    match Term::decode(parts.skip()?)? {
        Term::Reference(reference) => Ok(reference),
        _ => Err(Problem::Other("a reference")),
    }
}

fn atom(parts: &mut Reader<'_>) -> Result<Atom, Problem> {
    Ok(Atom::new(parts.atom()?.into_owned()))
}

fn item(parts: &mut Reader<'_>) -> Result<Item, Problem> {
    match Term::decode(parts.skip()?)? {
        Term::Pid(pid) => Ok(Item::Pid(pid)),
        Term::Atom(name) => Ok(Item::Name(name)),
        _ => Err(Problem::Other("a pid or a name")),
    }
}

/// Decodes a frame that is not a tick. Returns its control message and its payload, which is a term
/// without the version byte. Returns `None` for a message that concerns no local process, such as a
/// message to an alias.
pub(crate) fn decode(frame: &[u8]) -> Result<Option<(Control, Vec<u8>)>, Problem> {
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
        1 => Control::Link {
            from: pid(&mut parts)?,
            to: pid(&mut parts)?,
        },
        2 | 12 | 22 | 23 => {
            parts.skip()?;
            Control::Send {
                to: pid(&mut parts)?,
            }
        }
        // These older exit operations carry the reason inside the control tuple, not in the
        // payload.
        3 | 8 | 13 | 18 => {
            let (from, to) = (pid(&mut parts)?, pid(&mut parts)?);
            if matches!(operation, 13 | 18) {
                let _trace_token = parts.skip()?;
            }
            let control = if matches!(operation, 3 | 13) {
                Control::LinkExit { from, to }
            } else {
                Control::Exit { from, to }
            };
            return Ok(Some((control, parts.skip()?.to_vec())));
        }
        21 => {
            let (item, to, reference) =
                (item(&mut parts)?, pid(&mut parts)?, reference(&mut parts)?);
            return Ok(Some((
                Control::Down {
                    item,
                    to,
                    reference,
                },
                parts.skip()?.to_vec(),
            )));
        }
        6 | 16 => {
            let from = pid(&mut parts)?;
            parts.skip()?;
            Control::SendToName {
                from,
                name: atom(&mut parts)?,
            }
        }
        19 => Control::Monitor {
            from: pid(&mut parts)?,
            item: item(&mut parts)?,
            reference: reference(&mut parts)?,
        },
        20 => Control::Demonitor {
            from: pid(&mut parts)?,
            item: item(&mut parts)?,
            reference: reference(&mut parts)?,
        },
        24 | 25 => Control::LinkExit {
            from: pid(&mut parts)?,
            to: pid(&mut parts)?,
        },
        26 | 27 => Control::Exit {
            from: pid(&mut parts)?,
            to: pid(&mut parts)?,
        },
        28 => Control::Down {
            item: item(&mut parts)?,
            to: pid(&mut parts)?,
            reference: reference(&mut parts)?,
        },
        29 | 30 => Control::Spawn(spawn(&mut parts)?),
        31 | 32 => {
            let (request, to) = (reference(&mut parts)?, pid(&mut parts)?);
            let flags = u8::try_from(parts.unsigned()?).unwrap_or_default();
            let result = match item(&mut parts)? {
                Item::Pid(pid) => Ok(pid),
                Item::Name(reason) => Err(reason),
            };
            Control::Spawned {
                request,
                to,
                flags,
                result,
            }
        }
        35 => Control::Unlink {
            id: parts.unsigned()?,
            from: pid(&mut parts)?,
            to: pid(&mut parts)?,
        },
        36 => Control::Unlinked {
            id: parts.unsigned()?,
            from: pid(&mut parts)?,
            to: pid(&mut parts)?,
        },
        _ => return Ok(None),
    };
    Ok(Some((control, buffers::copy(payload))))
}

fn spawn(parts: &mut Reader<'_>) -> Result<Spawn, Problem> {
    let (request, from, leader) = (reference(parts)?, pid(parts)?, pid(parts)?);
    parts.tuple()?;
    let (module, function, arity) = (atom(parts)?, atom(parts)?, parts.unsigned()?);
    let mut spawn = Spawn {
        request,
        from,
        leader,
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

impl Item {
    pub fn append(&self, out: &mut Vec<u8>) {
        match self {
            Self::Pid(pid) => pid.append(out),
            Self::Name(name) => writer::atom(out, name.as_str()),
        }
    }
}

impl Control {
    /// Encodes the part of this message's frame that precedes the payload. The caller must send
    /// that part and then `payload`, which is a term without the version byte. Returns `None` if
    /// the frame would exceed [`LARGEST`].
    pub(crate) fn frame(&self, payload: &[u8], receiver: Capabilities) -> Option<Vec<u8>> {
        let mut out = vec![0, 0, 0, 0, PASS_THROUGH, tag::VERSION];
        // In the older form of an exit, the reason is the last item of the tuple.
        let has_reason = matches!(
            self,
            Self::LinkExit { .. } | Self::Exit { .. } | Self::Down { .. }
        ) && !receiver.has(Capabilities::EXIT_PAYLOAD);
        self.append(&mut out, has_reason);
        if !payload.is_empty() && !has_reason {
            out.push(tag::VERSION);
        }
        let length = out.len() - 4 + payload.len();
        let prefix = u32::try_from(length).ok().filter(|_| length <= LARGEST)?;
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
            Self::Unlink { id, from, to } | Self::Unlinked { id, from, to } => {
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
                spawn.leader.append(out);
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
            Self::Spawned {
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
    pub(crate) fn unreachable(self) -> Option<Self> {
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
            Self::Spawn(Spawn { request, from, .. }) => Some(Self::Down {
                item: Item::Name(Atom::new("")),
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
        let by_name = Item::Name(Atom::new("rex"));
        let spawn = |is_linked, is_monitored| {
            Control::Spawn(Spawn {
                request: reference.clone(),
                from: from.clone(),
                leader: to.clone(),
                module: Atom::new("erpc"),
                function: Atom::new("execute_call"),
                arity: 4,
                is_linked,
                is_monitored,
            })
        };
        let spawned = |result| Control::Spawned {
            request: reference.clone(),
            to: to.clone(),
            flags: 2,
            result,
        };
        for control in [
            Control::Link {
                from: from.clone(),
                to: to.clone(),
            },
            Control::Unlink {
                id: u64::MAX,
                from: from.clone(),
                to: to.clone(),
            },
            Control::Unlinked {
                id: 1,
                from: from.clone(),
                to: to.clone(),
            },
            Control::LinkExit {
                from: from.clone(),
                to: to.clone(),
            },
            Control::Exit {
                from: from.clone(),
                to: to.clone(),
            },
            Control::Send { to: to.clone() },
            Control::SendToName {
                from: from.clone(),
                name: Atom::new("größe"),
            },
            Control::Monitor {
                from: from.clone(),
                item: by_name.clone(),
                reference: reference.clone(),
            },
            Control::Demonitor {
                from: from.clone(),
                item: Item::Pid(to.clone()),
                reference: reference.clone(),
            },
            Control::Down {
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
            let (new, old) = (Capabilities::EXIT_PAYLOAD, Capabilities::SPAWN);
            for (payload, receiver) in [(&[][..], new), (&[97, 5], new), (&[97, 5], old)] {
                let mut frame = control.frame(payload, receiver).unwrap();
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
        let linked = Control::LinkExit {
            from: from.clone(),
            to: to.clone(),
        };
        for (operation, control) in [
            (13, linked),
            (
                18,
                Control::Exit {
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
