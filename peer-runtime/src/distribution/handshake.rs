//! The messages of the handshake, by which two nodes prove to each other that they know the same cookie: erts,
//! "Distribution Protocol", version 6.

use md5::{Digest, Md5};
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use crate::term::Atom;

/// What the releases since OTP 25 require, as single flags.
const MANDATORY: u64 = 0x0107_0F94;
/// The same as one flag, which newer releases may send alone.
const MANDATORY_DIGEST: u64 = 0x0400_0000;
/// What this node understands besides: monitors, also by name; I/O in Unicode; small atoms; labels of traces; payloads of
/// exits; numbered unlinks; spawn requests; large pids; aliases; native records. It has neither a cache of atoms nor
/// fragments.
const UNDERSTOOD: u64 = 0x0000_004D_0250_5028;

/// The flags of another node. Nodes in C or Java lack some that every `erl` has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Capabilities(u64);

impl Capabilities {
    pub(crate) const MONITOR_NAME: Self = Self(0x20);
    pub(crate) const EXIT_PAYLOAD: Self = Self(0x40_0000);
    pub(crate) const SPAWN: Self = Self(1 << 32);
    /// It has only a host, and asks for a name.
    pub(crate) const NAME_ME: Self = Self(1 << 33);

    pub(crate) fn has(self, flags: Self) -> bool {
        self.0 & flags.0 == flags.0
    }
}

/// What a node proves and reports about itself.
#[derive(Clone)]
pub(crate) struct Identity {
    /// The full name, `name@host`.
    pub(crate) name: Atom,
    /// Differs after each start of the node.
    pub(crate) creation: u32,
    pub(crate) cookie: String,
    /// Nodes that have another cookie, and that cookie.
    pub(crate) cookies: Vec<(String, String)>,
}

impl Identity {
    pub(crate) fn cookie_for(&self, node: &Atom) -> &str {
        self.cookies.iter().find(|(name, _)| name == node.as_str()).map_or(&self.cookie, |(_, cookie)| cookie)
    }
}

/// A number for a new life of a node. 0 to 3 mean releases before OTP 23.
pub(crate) fn creation() -> u32 {
    UnwrapErr(SysRng).random::<u32>() | 4
}

/// The status that accepts a node and gives it a name.
pub(crate) fn named(name: &str) -> Vec<u8> {
    let length = u16::try_from(name.len()).unwrap_or(u16::MAX).to_be_bytes();
    [b"snamed:", &length[..], name.as_bytes(), &creation().to_be_bytes()].concat()
}

/// The answer to the introduction of a node that connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Ok,
    /// Both sides connect at the same time, and the one that answers gives up its attempt.
    OkSimultaneous,
    /// Both sides connect at the same time, and the one that connects gives up its attempt.
    Nok,
    NotAllowed,
    /// The nodes are connected already.
    Alive,
}

const STATUSES: [(Status, &str); 5] = [
    (Status::Ok, "ok"),
    (Status::OkSimultaneous, "ok_simultaneous"),
    (Status::Nok, "nok"),
    (Status::NotAllowed, "not_allowed"),
    (Status::Alive, "alive"),
];

impl Status {
    pub(crate) fn message(self) -> Vec<u8> {
        let text = STATUSES.iter().find(|(status, _)| *status == self).map_or("", |(_, text)| text);
        [b"s", text.as_bytes()].concat()
    }

    pub(crate) fn read(message: &[u8]) -> Option<Self> {
        let text = message.strip_prefix(b"s")?;
        STATUSES.iter().find(|(_, known)| known.as_bytes() == text).map(|(status, _)| *status)
    }
}

/// The answer to [`Status::Alive`]: whether the old connection is lost, so that the new one replaces it.
pub(crate) fn replaces(is_lost: bool) -> &'static [u8] {
    if is_lost { b"strue" } else { b"sfalse" }
}

/// The name of a node, with its challenge if it is the one that accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Introduction {
    pub(crate) name: Atom,
    pub(crate) challenge: Option<u32>,
    pub(crate) capabilities: Capabilities,
    is_complete: bool,
}

impl Introduction {
    /// The message by which this node introduces itself. If it accepts, it has a challenge, and knows the caller.
    pub(crate) fn message(own: &Identity, challenge: Option<(u32, Capabilities)>) -> Vec<u8> {
        let mut out = vec![b'N'];
        // A caller accepts its new name only if this flag comes back.
        let echoed = challenge.map_or(0, |(_, caller)| caller.0 & Capabilities::NAME_ME.0);
        out.extend((MANDATORY | MANDATORY_DIGEST | UNDERSTOOD | echoed).to_be_bytes());
        out.extend(challenge.iter().flat_map(|(challenge, _)| challenge.to_be_bytes()));
        out.extend(own.creation.to_be_bytes());
        let name = own.name.as_str().as_bytes();
        out.extend(u16::try_from(name.len()).unwrap_or(u16::MAX).to_be_bytes());
        out.extend(name);
        out
    }

    /// Reads the message of the other node. `is_accepting` says whether it accepts the connection.
    pub(crate) fn read(message: &[u8], is_accepting: bool) -> Option<Self> {
        let (flags, mut rest) = message.strip_prefix(b"N")?.split_first_chunk()?;
        let flags = u64::from_be_bytes(*flags);
        let challenge;
        (challenge, rest) = match rest.split_first_chunk() {
            Some((challenge, rest)) if is_accepting => (Some(u32::from_be_bytes(*challenge)), rest),
            _ => (None, rest),
        };
        let (_creation, rest) = rest.split_first_chunk::<4>()?;
        let (length, rest) = rest.split_first_chunk()?;
        let name = std::str::from_utf8(rest.get(..u16::from_be_bytes(*length).into())?).ok()?;
        let is_complete = flags & MANDATORY_DIGEST != 0 || flags & MANDATORY == MANDATORY;
        Some(Self { name: Atom::new(name.to_owned()), challenge, capabilities: Capabilities(flags), is_complete })
    }

    /// Why this node cannot talk to the other one.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        if !self.is_complete {
            Some("it is older than OTP 25")
        } else if !self.name.as_str().contains('@') {
            Some("it has no name of its own; start it with `-sname` or `-name`")
        } else {
            None
        }
    }
}

/// A number that the other side must answer.
pub(crate) fn challenge() -> u32 {
    UnwrapErr(SysRng).random::<u32>()
}

/// The proof that a node knows the cookie.
fn digest(cookie: &str, challenge: u32) -> [u8; 16] {
    Md5::new().chain_update(cookie).chain_update(challenge.to_string()).finalize().into()
}

/// Answers the challenge of the accepting node, and sends it ours.
pub(crate) fn reply(cookie: &str, theirs: u32, ours: u32) -> Vec<u8> {
    [&b"r"[..], &ours.to_be_bytes(), &digest(cookie, theirs)].concat()
}

/// Reads a reply to `ours`. Returns the other challenge if the proof is right.
pub(crate) fn check_reply(cookie: &str, ours: u32, message: &[u8]) -> Option<u32> {
    let (theirs, proof) = message.strip_prefix(b"r")?.split_first_chunk()?;
    is_same(proof, &digest(cookie, ours)).then(|| u32::from_be_bytes(*theirs))
}

/// Answers the challenge of the connecting node.
pub(crate) fn acknowledgement(cookie: &str, theirs: u32) -> Vec<u8> {
    [&b"a"[..], &digest(cookie, theirs)].concat()
}

pub(crate) fn check_acknowledgement(cookie: &str, ours: u32, message: &[u8]) -> bool {
    message.strip_prefix(b"a").is_some_and(|proof| is_same(proof, &digest(cookie, ours)))
}

/// Compares in a time that does not depend on where the two differ.
fn is_same(proof: &[u8], digest: &[u8; 16]) -> bool {
    let differs = proof.iter().zip(digest).fold(0, |differs, (a, b)| differs | (a ^ b));
    proof.len() == digest.len() && std::hint::black_box(differs) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_sides_agree() {
        let own =
            Identity { name: Atom::new("a@localhost"), creation: 9, cookie: "monster".to_owned(), cookies: Vec::new() };
        let read = Introduction::read(&Introduction::message(&own, None), false).unwrap();
        assert_eq!((read.name.clone(), read.challenge, read.problem()), (own.name.clone(), None, None));
        let read = Introduction::read(&Introduction::message(&own, Some((17, read.capabilities))), true).unwrap();
        assert_eq!((read.name, read.challenge), (own.name, Some(17)));

        let reply = reply("monster", 17, 18);
        assert_eq!(check_reply("monster", 17, &reply), Some(18));
        assert_eq!(check_reply("other", 17, &reply), None);
        assert!(check_acknowledgement("monster", 18, &acknowledgement("monster", 18)));
        assert!(!check_acknowledgement("monster", 18, &acknowledgement("other", 18)));
        for (status, _) in STATUSES {
            assert_eq!(Status::read(&status.message()), Some(status));
        }
    }

    #[test]
    fn the_digest_is_that_of_erlang() {
        // erlang:md5("cookie" ++ "123456").
        let expected = 0xbc78_69c5_8c4b_0ecb_b67d_96d5_034b_2627_u128;
        assert_eq!(u128::from_be_bytes(digest("cookie", 123_456)), expected);
    }

    #[test]
    fn no_bytes_break_it() {
        let own = Identity { name: Atom::new("a@b"), creation: 9, cookie: String::new(), cookies: Vec::new() };
        let whole = Introduction::message(&own, Some((1, Capabilities::SPAWN)));
        for cut in 0..whole.len() {
            assert_eq!(Introduction::read(&whole[..cut], true), None);
            assert_eq!(check_reply("", 1, &whole[..cut]), None);
            assert!(!check_acknowledgement("", 1, &whole[..cut]));
        }
    }
}
