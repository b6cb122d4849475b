//! Messages of `gen_server`: calls, casts and replies.
//!
//! A call is `{'$gen_call', {Pid, Tag}, Request}`, and its reply is `{Tag, Answer}`. A cast is
//! `{'$gen_cast', Request}`.
//!
//! Terms are read with a [`Reader`], whose `skip` returns the next whole term, still encoded.

use serde::{Deserialize, Serialize};

use super::control::DistMessage;
use super::encoded::{atom, term, tuple};
use super::process_table::OutgoingSignal;
use crate::term::reader::{DecodeError, Reader, Token};
use crate::term::{Atom, Pid, Reference, Term};

/// The process that waits in `gen_server:call` or `GenServer.call`. OTP's `From`.
///
/// Needs the feature `erlang`.
///
/// ```no_run
/// use peer::erlang::{self, Caller};
/// # use std::time::Duration;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = erlang::node().start().await?;
/// let mut server = node.process();
/// server.register("doubler")?;
/// let (caller, number): (Caller, u32) = server.receive_call(Duration::from_secs(5)).await?;
/// server.reply(&caller, &(2 * number)).await?;
/// # Ok(()) }
/// ```
#[doc(alias = "gen_server", alias = "GenServer")]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Caller(pub(super) Pid, pub(super) Term);

impl Caller {
    /// Returns the pid of the calling process.
    pub fn pid(&self) -> &Pid {
        &self.0
    }

    /// Builds the reply message for an encoded answer. If the caller has a process alias, the reply
    /// goes to the alias. Erlang then drops a reply that arrives after the caller has timed out.
    pub(super) fn reply_message(&self, server: &Pid, answer: &[u8]) -> OutgoingSignal {
        let Self(pid, tag) = self;
        let control = match alias_in_tag(tag) {
            Some(alias) => DistMessage::SendToAlias {
                from: server.clone(),
                alias: alias.clone(),
            },
            None => DistMessage::Send { to: pid.clone() },
        };
        OutgoingSignal::new(pid, control, encode_reply(&term(tag), answer))
    }
}

/// The alias in the tag `[alias | Alias]` or `[[alias | Alias] | _]`. An alias is a reference that
/// serves as a temporary address of the caller.
fn alias_in_tag(tag: &Term) -> Option<&Reference> {
    match tag {
        Term::ImproperList(items, tail) => match (&items[..], &**tail) {
            ([Term::Atom(name)], Term::Reference(alias)) if name == "alias" => Some(alias),
            // The tag may be the second form, whose first item is the list with the alias.
            _ => alias_in_tag(items.first()?),
        },
        Term::List(items) => alias_in_tag(items.first()?),
        _ => None,
    }
}

/// A message to a server.
#[derive(Debug, PartialEq, Eq)]
pub enum GenServerRequest<'a> {
    /// A call. The caller expects an answer that is built with [`encode_reply`].
    Call {
        from: Pid,
        tag: &'a [u8],
        request: &'a [u8],
    },
    Cast(&'a [u8]),
    /// Any other message.
    Message(&'a [u8]),
}

impl<'a> GenServerRequest<'a> {
    pub fn read(message: &'a [u8]) -> Self {
        Self::read_call_or_cast(message).unwrap_or(Self::Message(message))
    }

    /// Reads the Erlang term `{'$gen_call', {From, Tag}, Request}` or `{'$gen_cast', Request}`. The
    /// tag and the request stay encoded: `skip` returns the bytes of the term that it passes.
    fn read_call_or_cast(message: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(message);
        let tuple_size = reader.tuple()?;
        let kind = reader.atom()?;

        match (tuple_size, &*kind) {
            (3, "$gen_call") => {
                reader.tuple()?;
                let Term::Pid(from) = Term::decode(reader.skip()?)? else {
                    return Err(DecodeError::Other("a pid"));
                };
                Ok(Self::Call {
                    from,
                    tag: reader.skip()?,
                    request: reader.skip()?,
                })
            }
            (2, "$gen_cast") => Ok(Self::Cast(reader.skip()?)),
            _ => Err(DecodeError::Other("a request")),
        }
    }
}

/// Encodes the reply to the call that has this `tag`.
pub fn encode_reply(tag: &[u8], reply: &[u8]) -> Vec<u8> {
    tuple(&[tag, reply])
}

/// Encodes a `gen_server` call from the process `from`. Use [`match_reply`] to read the reply.
pub fn encode_call(from: &Pid, reference: &Reference, request: &[u8]) -> Vec<u8> {
    let mut pid = Vec::new();
    from.append(&mut pid);
    let mut tag = Vec::new();
    reference.append(&mut tag);

    tuple(&[&atom("$gen_call"), &tuple(&[&pid, &tag]), request])
}

/// Extracts the answer from `message`, if the message is the reply to the call with this reference.
pub fn match_reply<'a>(reference: &Reference, message: &'a [u8]) -> Option<&'a [u8]> {
    let mut reader = Reader::new(message);
    let Token::Tuple(2) = reader.next().ok()? else {
        return None;
    };

    let tag = reader.skip().ok()?;
    match Term::decode(tag) {
        Ok(Term::Reference(tag)) if tag == *reference => reader.skip().ok(),
        _ => None,
    }
}

/// Splits a tagged tuple such as `{is_auth, Node}` into its tag and a reader for the other
/// elements. A bare atom counts as a tag without elements.
pub(crate) fn split_tagged_tuple(request: &[u8]) -> Option<(Atom, Reader<'_>)> {
    let mut reader = Reader::new(request);
    // Look ahead with a copy, to consume the first token only if it begins a tuple.
    if let Ok(Token::Tuple(_)) = reader.clone().next() {
        reader.next().ok()?;
    }
    let name = Atom::new(reader.atom().ok()?.into_owned());
    Some((name, reader))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_is_answered() {
        let from = Pid {
            node: Atom::new("a@b"),
            id: 1,
            serial: 2,
            creation: 3,
        };
        let reference = Reference {
            node: Atom::new("a@b"),
            creation: 3,
            numbers: vec![4],
        };

        let message = encode_call(&from, &reference, &atom("group_leader"));
        let GenServerRequest::Call {
            from: caller,
            tag,
            request,
        } = GenServerRequest::read(&message)
        else {
            panic!("{message:?}")
        };
        assert_eq!(
            (caller, split_tagged_tuple(request).unwrap().0),
            (from, Atom::new("group_leader"))
        );
        assert_eq!(
            match_reply(&reference, &encode_reply(tag, &atom("yes"))),
            Some(&*atom("yes"))
        );
        assert_eq!(
            match_reply(&reference, &encode_reply(&atom("other"), &atom("yes"))),
            None
        );

        for cut in 0..message.len() {
            assert_eq!(
                GenServerRequest::read(&message[..cut]),
                GenServerRequest::Message(&message[..cut])
            );
        }
    }
}
