//! Sends to a peer: checks the operation, and then writes one frame.

use std::time::Instant;

use serde::Serialize;

use super::erlang_peer::ErlangPeer;
use super::shared::PeerShared;
use super::timeline::ActivityKind;
use crate::api::codec::{self, Encoding};
use crate::api::mailbox::{Message, Target};
use crate::api::options::{Exec, Input};
use crate::diag::error::{Error, ErrorKind};
use crate::protocol::registry;
use crate::protocol::wire::frame;
use crate::protocol::wire::message::{self, Function, ToPeer};
use crate::util::name;

/// Appends the arguments of a call.
type Encode<'a> = dyn Fn(&mut Vec<u8>) -> Result<(), String> + 'a;

impl PeerShared {
    /// Encodes a call of a function of this build. Returns its number and its frame.
    pub(super) fn typed(&self, name: &str, encode: &Encode<'_>) -> Result<(u64, Vec<u8>), Error> {
        let function = self.check_typed(name, "call")?;
        let seq = self.calls.number();
        let frame = self.frame(&ToPeer::Call { seq, function }, encode, &|| format!("call to `{name}`"))?;
        Ok((seq, frame))
    }

    /// Encodes a call of a function that the node finds by module and name. Returns its number and its frame.
    pub(super) fn named<A: Serialize>(&self, function: Function<'_>, args: &A) -> Result<(u64, Vec<u8>), Error> {
        let text = function.to_string();
        let operation = || format!("call to `{text}`");
        self.check_node(operation)?;
        self.check_names(&function, &operation)?;
        let seq = self.calls.number();
        let encode = |out: &mut Vec<u8>| match self.names_encoding() {
            Encoding::Term => self.erlang.append_arguments(args, out),
            _ => codec::to_message_pack(args, out),
        };
        let frame = self.frame(&ToPeer::Call { seq, function }, &encode, &operation)?;
        Ok((seq, frame))
    }

    pub(super) fn cast_named<A: Serialize>(&self, function: Function<'_>, args: &A) -> Result<(), Error> {
        let text = function.to_string();
        let operation = || format!("cast to `{text}`");
        self.check_node(operation)?;
        self.check_names(&function, &operation)?;
        let encode = |out: &mut Vec<u8>| self.erlang.append_arguments(args, out);
        let frame = self.frame(&ToPeer::Cast { function }, &encode, &operation)?;
        self.send_frame(&frame, operation)
    }

    /// Refuses names that are too long for Erlang, whose node would end.
    fn check_names(&self, function: &Function<'_>, operation: &dyn Fn() -> String) -> Result<(), Error> {
        if let Function::Named { module, name, .. } = function
            && self.options.is_erlang()
            && let Some(problem) = [module, name].into_iter().find_map(|name| ErlangPeer::name_problem(name))
        {
            return Err(self.error(ErrorKind::BadArg, operation(), problem));
        }
        Ok(())
    }

    /// The encoding for functions that are called by their names.
    pub(super) fn names_encoding(&self) -> Encoding {
        if self.options.is_erlang() {
            return Encoding::Term;
        }
        Encoding::MessagePack
    }

    pub(super) fn cast(&self, name: &str, encode: &Encode<'_>) -> Result<(), Error> {
        let function = self.check_typed(name, "cast")?;
        let operation = || format!("cast to `{name}`");
        let frame = self.frame(&ToPeer::Cast { function }, encode, &operation)?;
        self.send_frame(&frame, operation)?;
        self.history.add(ActivityKind::Cast, name.into(), Instant::now());
        Ok(())
    }

    pub(super) fn send<M: Serialize>(&self, to: Target, message: &M) -> Result<(), Error> {
        let operation = format!("message to mailbox `{}`", to.name());
        let encoding = if self.same_build() { Encoding::Postcard } else { self.names_encoding() };
        let message = match encoding {
            Encoding::Term => self.erlang.message(to, message),
            _ => Message::new(to, encoding, message),
        };
        let message = message.map_err(|problem| {
            self.error(ErrorKind::Codec, operation, format!("cannot encode the message: {problem}"))
        })?;
        self.post(&message)
    }

    pub(crate) fn post(&self, message: &Message) -> Result<(), Error> {
        let operation = || format!("message to mailbox `{}`", message.to.name());
        self.check_node(operation)?;
        let Message { to, type_name, encoding, payload } = message;
        let head = ToPeer::Message { to: to.clone(), type_name, encoding: *encoding };
        let frame = self.raw_frame(&head, payload, operation)?;
        self.send_frame(&frame, operation)
    }

    /// Writes to standard input: of a node by a frame, of a program directly.
    pub(super) fn feed(&self, bytes: &[u8]) -> Result<(), Error> {
        let operation = || "input".to_owned();
        self.check_fed()?;
        if self.options.is_erlang() {
            self.check_running(operation)?;
            self.erlang.feed(bytes);
            return Ok(());
        }
        if !self.is_node() {
            return self.send_frame(bytes, operation);
        }
        let frame = self.raw_frame(&ToPeer::Input, bytes, operation)?;
        self.send_frame(&frame, operation)
    }

    pub(super) fn feed_end(&self) -> Result<(), Error> {
        self.check_fed()?;
        let operation = || "end of input".to_owned();
        if self.options.is_erlang() {
            self.check_running(operation)?;
            self.erlang.end_input();
            return Ok(());
        }
        if !self.is_node() {
            self.check_running(operation)?;
            self.outbox.finish();
            return Ok(());
        }
        self.send_frame(&message::small(&ToPeer::EndOfInput), operation)
    }

    /// Shows on the console an error that no caller receives.
    pub(super) fn note_failure(&self, sent: Result<(), Error>) {
        if let Err(error) = sent {
            self.note(&error.without_output().to_string());
        }
    }

    fn check_node(&self, operation: impl FnOnce() -> String) -> Result<(), Error> {
        if self.is_node() {
            return Ok(());
        }
        let what = "a peer that was started with `program` has no functions and no mailboxes";
        Err(self
            .error(ErrorKind::Undef, operation(), what)
            .hint("use the program's own client; if the program uses `peer`, start it with `exec`"))
    }

    /// The name of its host, if that is not this machine.
    pub(super) fn other_host(&self) -> Option<&str> {
        // A peer in a network has a host name of its own.
        let host = &self.hello.get().filter(|_| self.options.endpoint().is_none())?.host;
        (*host != name::short_host() && *host != name::full_host()).then_some(host)
    }

    /// Returns an error of `operation` if the peer runs where the origin cannot reach its process.
    pub(super) fn check_here(&self, operation: &str) -> Result<(), Error> {
        if self.options.on.is_some() {
            return Ok(()); // Its relay reaches it.
        }
        let launcher = self.options.exec.as_ref().and_then(Exec::launcher);
        let place = match (launcher, self.other_host()) {
            (Some(launcher), _) => format!("behind `{launcher}`"),
            (None, Some(host)) => format!("on host `{host}`"),
            (None, None) => return Ok(()),
        };
        let what = format!("the node runs {place}, where the origin cannot reach its process");
        Err(self.error(ErrorKind::BadOption, operation, what).hint("do this in a `#[remote]` function"))
    }

    fn check_fed(&self) -> Result<(), Error> {
        if self.options.input == Input::Fed {
            return Ok(());
        }
        let error = self.error(ErrorKind::BadOption, "input", "the peer was started with an empty standard input");
        Err(error.hint("start it with `input: Input::Fed`"))
    }

    /// Checks that a call can find the function by its type, and returns its key.
    fn check_typed<'a>(&self, name: &'a str, what: &str) -> Result<Function<'a>, Error> {
        let operation = || format!("{what} to `{name}`");
        self.check_node(operation)?;
        let function = Function::Typed(name);
        registry::find(&function).map_err(|(_, problem)| {
            self.error(ErrorKind::Undef, operation(), problem).hint("put `#[remote]` on the function")
        })?;
        if self.hello.get().is_some() && !self.same_build() {
            let problem = "the node and its origin run different executables, so `call` cannot check the types";
            let error = self.error(ErrorKind::Undef, operation(), problem);
            return Err(error.hint("call it by name: `peer.apply(\"module\", \"function\", arguments)`"));
        }
        Ok(function)
    }

    fn frame(&self, head: &ToPeer<'_>, encode: &Encode<'_>, operation: &dyn Fn() -> String) -> Result<Vec<u8>, Error> {
        let mut frame = Vec::with_capacity(128);
        let mut encoded = Ok(());
        let fits = frame::append(&mut frame, self.frame_limit, |out| {
            message::header(head, out);
            encoded = encode(out);
        });
        encoded.map_err(|problem| {
            self.error(ErrorKind::Codec, operation(), format!("cannot encode the arguments: {problem}"))
        })?;
        fits.map_err(|length| self.too_large(length, operation()))?;
        Ok(frame)
    }

    fn raw_frame(&self, head: &ToPeer<'_>, payload: &[u8], operation: impl Fn() -> String) -> Result<Vec<u8>, Error> {
        let mut frame = Vec::new();
        message::append(&mut frame, self.frame_limit, head, payload)
            .map_err(|length| self.too_large(length, operation()))?;
        Ok(frame)
    }

    fn too_large(&self, length: usize, operation: String) -> Error {
        let what =
            format!("the message has {length} bytes, and the limit is {}: raise `frame_limit`", self.frame_limit);
        self.error(ErrorKind::TooLarge, operation, what)
    }

    fn send_frame(&self, frame: &[u8], operation: impl Fn() -> String) -> Result<(), Error> {
        self.check_running(&operation)?;
        if self.outbox.send(frame) {
            return Ok(());
        }
        let what = if self.is_node() { "the control connection is closed" } else { "its standard input is closed" };
        Err(self.error(ErrorKind::NoConnection(None), operation(), what))
    }
}
