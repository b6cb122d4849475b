//! Builds the exceptions that an Erlang caller receives: for a panic, for an undefined function, or
//! because the function raised one explicitly.

use serde::Serialize;

use peer_base::diag::location::Location;

use crate::diag::error::Class;
use crate::diag::panic::RemotePanic;
use crate::protocol::wire::message::{CallRefusal, FunctionRef};
use crate::term::reader::{Reader, Token};
use crate::term::{Atom, Term};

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

/// The name of an exception class, and the encoded `{Reason, Stack}`.
pub(super) type EncodedException = (&'static str, Vec<u8>);

fn encode_exception(class: Class, reason: Term, stack: Vec<Term>) -> EncodedException {
    let mut payload = Vec::new();
    Term::Tuple(vec![reason, Term::List(stack)]).append(&mut payload);
    (class.name(), payload)
}

fn atom(name: impl Into<String>) -> Term {
    Term::Atom(Atom::new(name.into()))
}

/// Builds an Erlang stack frame: the module, the function, its arity or arguments, and the source
/// location.
fn stack_frame(function: &FunctionRef<'_>, arguments: Term, place: Vec<Term>) -> Term {
    let [module, name] = function.module_and_name();
    Term::Tuple(vec![atom(module), atom(name), arguments, Term::List(place)])
}

/// The number of arguments in an encoded argument list.
pub(super) fn arity(arguments: &[u8]) -> usize {
    match Reader::new(arguments).next() {
        Ok(Token::List(items)) => items,
        Ok(Token::Text(bytes)) => bytes.len(),
        _ => 0,
    }
}

fn arity_term(arguments: &[u8]) -> Term {
    Term::Integer(i64::try_from(arity(arguments)).unwrap_or_default())
}

impl RaisePayload {
    pub(super) fn encode(self, function: &FunctionRef<'_>, arguments: &[u8]) -> EncodedException {
        encode_exception(
            self.class,
            self.reason,
            vec![stack_frame(function, arity_term(arguments), Vec::new())],
        )
    }
}

/// Builds the exception for a Rust panic: `{rust_panic, Message}`, with the panic's source location
/// in the stack.
pub(super) fn encode_panic(
    panic: &RemotePanic,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> EncodedException {
    let place = match Location::parse(panic.location()) {
        Some(Location { file, line, .. }) => {
            let file = file
                .chars()
                .map(|char| Term::Integer(u32::from(char).into()))
                .collect();
            [
                ("file", Term::List(file)),
                ("line", Term::Integer(line.into())),
            ]
            .map(|(name, value)| Term::Tuple(vec![atom(name), value]))
            .into()
        }
        None => Vec::new(),
    };
    let reason = Term::Tuple(vec![
        atom("rust_panic"),
        Term::Binary(panic.message().as_bytes().to_vec()),
    ]);
    encode_exception(
        Class::Error,
        reason,
        vec![stack_frame(function, arity_term(arguments), place)],
    )
}

/// Builds the exception that a call to `erlang:throw`, `erlang:exit` or `erlang:error` raises.
pub(super) fn encode_raised(
    class: &str,
    reason: Term,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> EncodedException {
    encode_exception(
        Class::of(class),
        reason,
        vec![stack_frame(function, arity_term(arguments), Vec::new())],
    )
}

pub(super) fn encode_error(
    reason: Term,
    function: &FunctionRef<'_>,
    arguments: &[u8],
) -> EncodedException {
    encode_exception(
        Class::Error,
        reason,
        vec![stack_frame(function, arity_term(arguments), Vec::new())],
    )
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
        _ => Term::Tuple(vec![atom("peer"), Term::Binary(text.as_bytes().to_vec())]),
    };
    let arguments = Term::decode(arguments).unwrap_or_else(|_| arity_term(arguments));
    encode_exception(
        Class::Error,
        reason,
        vec![stack_frame(function, arguments, Vec::new())],
    )
}
