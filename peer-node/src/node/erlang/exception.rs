//! Builds the exceptions that an Erlang caller receives: for a panic, for an undefined function, or
//! because the function raised one explicitly.
//!
//! The stack of each exception has one frame, that of the called function. So the functions here
//! take that function and its encoded argument list.

use peer_base::diag::location::Location;
use serde::Serialize;

use super::terms::{atom, binary, pair};
use crate::diag::error::Class;
use crate::diag::panic::RemotePanic;
use crate::protocol::wire::message::{CallRefusal, FunctionRef};
use crate::term::Term;
use crate::term::reader::{Reader, Token};

/// The unwind payload with which [`raise`] passes an exception to the caller.
pub(super) struct RaisePayload {
    class: Class,
    reason: Term,
}

/// Raises an exception in the Erlang caller of the current remote function, as Erlang's `throw`,
/// `error` and `exit` do.
///
/// Needs the feature `erlang`.
///
/// A Rust caller receives a panic instead.
///
/// ```no_run
/// use peer::erlang::{Atom, Class, raise};
/// #[peer::remote]
/// fn account(number: u32) -> String {
///     if number == 0 {
///         raise(Class::Throw, &(Atom::new("no_account"), number))
///     }
///     format!("account {number}")
/// }
/// ```
#[doc(alias = "throw")]
pub fn raise(class: Class, reason: &impl Serialize) -> ! {
    let reason =
        Term::new(reason).unwrap_or_else(|error| Term::Binary(error.to_string().into_bytes()));
    // Use `resume_unwind`, which skips the panic hook. This is not a panic to report, because the
    // Erlang caller handles the exception.
    std::panic::resume_unwind(Box::new(RaisePayload { class, reason }))
}

pub(super) struct EncodedException {
    pub(super) class: Class,
    /// The encoded term `{Reason, Stack}`.
    pub(super) reason_and_stack: Vec<u8>,
}

fn encode_exception(class: Class, reason: Term, frame: Term) -> EncodedException {
    let stack = Term::List(vec![frame]);
    let mut reason_and_stack = Vec::new();
    pair(reason, stack).append(&mut reason_and_stack);
    EncodedException {
        class,
        reason_and_stack,
    }
}

/// Builds an Erlang stack frame: the module, the function, its arity or arguments, and the source
/// location.
fn stack_frame(function: &FunctionRef<'_>, arity_or_arguments: Term, location: Vec<Term>) -> Term {
    let [module, name] = function.module_and_name();
    Term::Tuple(vec![
        atom(module.to_owned()),
        atom(name.to_owned()),
        arity_or_arguments,
        Term::List(location),
    ])
}

/// Converts `file:line:column` to `[{file, File}, {line, Line}]`. Other text gives an empty list.
fn location_terms(location: &str) -> Vec<Term> {
    let Some(Location { file, line, .. }) = Location::parse(location) else {
        return Vec::new();
    };

    let file_chars = file
        .chars()
        .map(|char| Term::Integer(u32::from(char).into()))
        .collect();
    vec![
        pair(atom("file"), Term::List(file_chars)),
        pair(atom("line"), Term::Integer(line.into())),
    ]
}

/// The number of arguments in an encoded argument list.
pub(super) fn arity(arguments: &[u8]) -> usize {
    match Reader::new(arguments).next() {
        Ok(Token::List(length)) => length,
        // Erlang encodes a list of small integers as a string, with one byte for each.
        Ok(Token::Text(bytes)) => bytes.len(),
        _ => 0,
    }
}

fn arity_term(arguments: &[u8]) -> Term {
    Term::Integer(i64::try_from(arity(arguments)).unwrap_or_default())
}

impl RaisePayload {
    pub(super) fn encode(self, function: &FunctionRef<'_>, arguments: &[u8]) -> EncodedException {
        encode_raised(self.class, self.reason, function, arguments)
    }
}

/// Builds the exception for a Rust panic: `{rust_panic, Message}`, with the panic's source location
/// in the stack.
pub(super) fn encode_panic(
    panic: &RemotePanic,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> EncodedException {
    let reason = pair(atom("rust_panic"), binary(panic.message()));
    let location = location_terms(panic.location());
    let frame = stack_frame(function, arity_term(arguments), location);
    encode_exception(Class::Error, reason, frame)
}

/// Builds an exception that `function` raises, as `erlang:throw`, `erlang:exit` and `erlang:error`
/// do.
pub(super) fn encode_raised(
    class: Class,
    reason: Term,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> EncodedException {
    let no_location = Vec::new();
    let frame = stack_frame(function, arity_term(arguments), no_location);
    encode_exception(class, reason, frame)
}

/// Builds the exception for a refused call. The reason is `undef` or `badarg` as in Erlang, or
/// `{peer, Text}` for any other refusal.
pub(super) fn encode_refusal(
    refusal: CallRefusal,
    text: &str,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> EncodedException {
    let reason = match refusal {
        CallRefusal::Undef => atom("undef"),
        CallRefusal::BadArg => atom("badarg"),
        _ => pair(atom("peer"), binary(text)),
    };

    // As for Erlang's own `undef` and `badarg`, the frame shows the arguments instead of the arity.
    let arguments_or_arity = Term::decode(arguments).unwrap_or_else(|_| arity_term(arguments));
    let no_location = Vec::new();
    let frame = stack_frame(function, arguments_or_arity, no_location);
    encode_exception(Class::Error, reason, frame)
}
