//! An Erlang exception, as the origin sees it.

use std::fmt;

use serde::de::DeserializeOwned;

use crate::term::{InvalidTerm, Term};

/// The class of an Erlang exception.
///
/// Needs the feature `erlang`.
///
/// ```
/// assert_eq!(peer::erlang::Class::Throw.to_string(), "throw");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// A runtime error, such as `error(badarg)` or an exception raised in Elixir.
    Error,
    /// A process exit, such as `exit(normal)`.
    Exit,
    /// A value thrown to a caller, such as `throw(not_found)`.
    Throw,
}

impl Class {
    /// Returns the class with this name. Any unknown name maps to `Error`, as in OTP.
    #[doc(hidden)]
    pub fn of(name: &str) -> Self {
        match name {
            "exit" => Self::Exit,
            "throw" => Self::Throw,
            _ => Self::Error,
        }
    }

    #[doc(hidden)]
    pub fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Exit => "exit",
            Self::Throw => "throw",
        }
    }
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// An exception that an Erlang function raised. [`Error::exception`](crate::Error::exception)
/// returns it.
///
/// Needs the feature `erlang`.
///
/// ```no_run
/// use peer::erlang::{Atom, Class, Erlang};
/// use peer::prelude::*;
/// # #[tokio::main] async fn main() -> peer::Result {
/// let node = ct_peer!({ erlang: Erlang::new() }).await?;
/// let error = node
///     .apply::<(), _>("erlang", "throw", (Atom::new("enough"),))
///     .await
///     .unwrap_err();
/// let exception = error.exception().expect("the function raised one");
/// assert_eq!(exception.class(), Class::Throw);
/// assert_eq!(exception.reason::<Atom>()?, "enough");
/// # node.stop().await?; Ok(()) }
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct Exception {
    #[doc(hidden)]
    pub class: Class,
    #[doc(hidden)]
    pub reason: Term,
    #[doc(hidden)]
    pub stack: Term,
    /// The exception as the Erlang node itself formats it.
    #[doc(hidden)]
    pub text: Option<String>,
}

impl Exception {
    /// Returns the class of the exception: error, exit or throw.
    pub fn class(&self) -> Class {
        self.class
    }

    /// Decodes the reason of the exception, or the thrown value, as a `T`.
    ///
    /// # Errors
    /// Fails if the reason cannot be decoded as a `T`.
    pub fn reason<T: DeserializeOwned>(&self) -> Result<T, InvalidTerm> {
        self.reason.get()
    }

    /// The stack: a list of `{Module, Function, Arity, Location}`.
    pub fn stacktrace(&self) -> &Term {
        &self.stack
    }

    /// Whether this exception has the class `error`, and the atom `reason` as its reason.
    #[doc(hidden)]
    pub fn is_error(&self, reason: &str) -> bool {
        self.class == Class::Error && matches!(&self.reason, Term::Atom(atom) if atom == reason)
    }
}

/// Shows the text that the node prints: `exception error: bad argument`, with the stack.
impl fmt::Display for Exception {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.text {
            Some(text) => f.write_str(text),
            None => write!(
                f,
                "exception {}: {}\nstack: {}",
                self.class, self.reason, self.stack
            ),
        }
    }
}
