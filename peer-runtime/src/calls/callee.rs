//! Decides how a node finds the function of a typed call, or why it cannot.
//!
//! A node looks a `#[remote]` function up by its type name. Closures and all other functions are
//! named by the position of their code.

use peer_base::os::portable_fn::NotPortable;
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::protocol::registry::{self, RemoteFn};
use peer_node::protocol::wire::closure::{ClosureCode, ObjectCode, ObjectId};
use peer_node::protocol::wire::message::{FunctionRef, ToPeer};

use crate::link::call_name::{CallName, ClosureSource};
use crate::state::incarnation::Incarnation;

/// The function of a call or a cast, without its types.
#[derive(Clone)]
pub(crate) struct Callee {
    pub(crate) name: CallName,
    lookup: Lookup,
}

#[derive(Clone, Copy)]
enum Lookup {
    ByTypeName(&'static str),
    ByPosition(Result<ClosureCode, NotPortable>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallKind {
    Call,
    Cast,
}

impl Callee {
    /// Describes the function that the caller has passed to `call`, `cast` or a similar method.
    #[track_caller]
    pub(crate) fn of<F: RemoteFn<A, M>, A, M>(function: F) -> Self {
        Self::new(ClosureSource::of::<F>(), F::closure_code(function))
    }

    fn new(source: ClosureSource, code: Result<ClosureCode, NotPortable>) -> Self {
        let type_name = source.type_name;
        let is_remote =
            !source.is_anonymous() && registry::find(&FunctionRef::Typed(type_name)).is_ok();

        if is_remote {
            Self {
                name: CallName::of_remote(source),
                lookup: Lookup::ByTypeName(type_name),
            }
        } else {
            Self {
                name: CallName::of_closure(source),
                lookup: Lookup::ByPosition(code),
            }
        }
    }

    /// Describes a closure that makes, uses or releases the object `id`.
    pub(super) fn on_object(
        id: ObjectId,
        mut name: CallName,
        code: Result<ObjectCode, NotPortable>,
    ) -> Self {
        name.object = Some(id);
        name.is_shared = matches!(code, Ok(ObjectCode::Shared(_)));
        Self {
            name,
            lookup: Lookup::ByPosition(code.map(|code| ClosureCode::Object(id, code))),
        }
    }

    /// Returns the header of the call or the cast with the number `seq`. Fails if it is clear
    /// already that `peer` cannot run the function. `operation` names the call in the error.
    pub(super) fn header(
        &self,
        peer: &Incarnation,
        seq: u64,
        kind: CallKind,
        operation: &dyn Fn() -> String,
    ) -> Result<ToPeer<'_>, Error> {
        let undef = |problem: &str, hint: &str| {
            peer.error(DetailedKind::Undef, operation(), problem)
                .hint(hint)
        };

        match self.lookup {
            Lookup::ByTypeName(type_name) => {
                let function = FunctionRef::Typed(type_name);
                let is_build_known = peer.link.hello.get().is_some();
                if is_build_known && !peer.link.is_same_build() {
                    return Err(undef(OTHER_BUILD_TYPES, APPLY_HINT));
                }
                Ok(match kind {
                    CallKind::Call => ToPeer::Call { seq, function },
                    CallKind::Cast if peer.link.is_same_build() => ToPeer::LocatedCast {
                        function,
                        cast_at: self.name.location.to_string(),
                    },
                    CallKind::Cast => ToPeer::Cast { function },
                })
            }
            Lookup::ByPosition(Err(reason)) => {
                let (problem, hint) = self.explain(reason);
                Err(undef(problem, hint))
            }
            Lookup::ByPosition(Ok(code)) => {
                let name = &self.name.function;
                let cast_at = (kind == CallKind::Cast).then(|| self.name.location.to_string());
                Ok(ToPeer::Closure {
                    seq,
                    cast_at,
                    name,
                    code,
                })
            }
        }
    }

    /// Says why the function has no position, and what to write instead.
    fn explain(&self, reason: NotPortable) -> (&'static str, &'static str) {
        let is_closure =
            |source: ClosureSource| source.is_anonymous() && !source.type_name.starts_with('&');
        match reason {
            NotPortable::HasData if self.name.closure.is_some_and(is_closure) => (
                "the closure captures a variable, and only arguments are sent to a node",
                "make the variable a parameter, as in `node.call(|key: String| .., (key,))`",
            ),
            NotPortable::HasData => (
                "a pointer or a reference to a function means nothing in another process",
                "pass the function or the closure itself",
            ),
            NotPortable::InSharedLibrary => (
                "its code is in a shared library, and a node can find only that of its executable",
                "call a `#[remote]` function instead",
            ),
        }
    }
}

/// Fails if `name` is that of a closure, and `peer` runs another build. Call this once the peer is
/// running, because its build is unknown before.
pub(super) fn check_has_code(
    peer: &Incarnation,
    name: &CallName,
    operation: impl FnOnce() -> String,
) -> Result<(), Error> {
    if name.closure.is_none() || peer.link.is_same_build() {
        return Ok(());
    }
    let error = peer.error(DetailedKind::Undef, operation(), OTHER_BUILD_CODE);
    Err(error.hint(OTHER_BUILD_CODE_HINT))
}

/// Fails if `peer` runs another build, which may not know how to report the beginning of a call.
pub(super) fn check_can_notify(
    peer: &Incarnation,
    operation: impl FnOnce() -> String,
) -> Result<(), Error> {
    if peer.link.is_same_build() {
        return Ok(());
    }
    let problem = "`begin` works only in a node that runs the test's own executable";
    let hint = "pass the call to `tokio::spawn`, and wait for a message or a line of its function";
    Err(peer
        .error(DetailedKind::Undef, operation(), problem)
        .hint(hint))
}

const OTHER_BUILD_TYPES: &str =
    "the node and its origin run different executables, so `call` cannot check the types";
const APPLY_HINT: &str =
    "call the function by name: `peer.apply(\"module\", \"function\", arguments)`";

const OTHER_BUILD_CODE: &str =
    "the node and its origin run different executables, so the node does not have this code";
const OTHER_BUILD_CODE_HINT: &str = "give that program a `#[remote]` function, and call it by \
     name: `peer.apply(\"module\", \"function\", arguments)`";
