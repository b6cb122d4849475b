//! Function calls from other nodes: decoding the requests, and encoding their outcomes.

use std::fmt;
use std::sync::{Arc, OnceLock};

use super::control::{LARGEST, Spawn};
use super::encoded::{atom, list, tuple};
pub use crate::diag::error::Class;
use crate::term::reader::{Problem, Reader, Token};
use crate::term::{Atom, Pid};
use peer_base::util::buffers;

/// The functions that other nodes can call.
pub trait Functions: Send + Sync {
    /// Starts a call. Must return without blocking, because it may run on the I/O thread.
    fn run(&self, call: Invocation, done: Done);
}

/// The functions that every node in this process serves.
static FUNCTIONS: OnceLock<Arc<dyn Functions>> = OnceLock::new();

/// Sets the functions that nodes of this process serve. Call it before main.
pub fn serve(functions: impl Functions + 'static) {
    // `serve` is called only once, so `set` cannot fail.
    let _ = FUNCTIONS.set(Arc::new(functions));
}

pub(super) fn of_this_process() -> Arc<dyn Functions> {
    FUNCTIONS
        .get()
        .cloned()
        .unwrap_or_else(|| Arc::new(NoFunctions))
}

/// The `Functions` of a node that serves no functions of its own: every call fails with `undef`.
pub(super) struct NoFunctions;

impl Functions for NoFunctions {
    fn run(&self, call: Invocation, done: Done) {
        done.send(Outcome::undef(&call));
    }
}

/// A function call from another node. The arguments are not validated, and may be any bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invocation {
    pub module: Atom,
    pub function: Atom,
    /// The arguments, as an encoded list.
    pub arguments: Vec<u8>,
    /// The process that receives the output of the call.
    pub leader: Option<Pid>,
}

/// How a call ended. All terms are encoded without the version byte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Returned(Vec<u8>),
    Raised {
        class: Class,
        reason: Vec<u8>,
        stack: Vec<u8>,
    },
}

impl Outcome {
    /// Creates an `error` exception with an empty stack trace.
    pub fn error(reason: &str) -> Self {
        Self::Raised {
            class: Class::Error,
            reason: atom(reason),
            stack: list(&[]),
        }
    }

    /// Creates the `undef` error for a call to a function that this node does not have.
    pub(crate) fn undef(call: &Invocation) -> Self {
        let [module, function] = [&call.module, &call.function].map(|name| atom(name.as_str()));
        let frame = tuple(&[&module, &function, &call.arguments, &list(&[])]);
        Self::Raised {
            class: Class::Error,
            reason: atom("undef"),
            stack: list(&[&frame]),
        }
    }
}

/// The callback that receives the outcome of a call. If it is dropped unused, the caller receives
/// the exit reason `killed`.
pub struct Done(Option<Box<dyn FnOnce(Outcome) + Send>>);

impl Done {
    pub fn new(done: impl FnOnce(Outcome) + Send + 'static) -> Self {
        Self(Some(Box::new(done)))
    }

    pub fn send(mut self, outcome: Outcome) {
        if let Some(done) = self.0.take() {
            done(outcome);
        }
    }
}

impl Drop for Done {
    fn drop(&mut self) {
        if let Some(done) = self.0.take() {
            done(Outcome::Raised {
                class: Class::Exit,
                reason: atom("killed"),
                stack: list(&[]),
            });
        }
    }
}

impl fmt::Debug for Done {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Done")
    }
}

/// The call that a spawned process runs.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Task {
    pub(super) call: Invocation,
    /// Set for an `erpc` call. `erpc` receives the outcome as the exit reason of the process, and
    /// that reason is a tuple that starts with this tag.
    tag: Option<Vec<u8>>,
}

impl Task {
    pub(super) fn new(spawn: &Spawn, arguments: Vec<u8>) -> Result<Self, Problem> {
        let leader = Some(spawn.leader.clone());
        let parts = match (spawn.module.as_str(), spawn.function.as_str(), spawn.arity) {
            ("erpc", "execute_call", 4) => 4,
            ("erpc", "execute_cast", 3) => 3,
            _ => {
                let (module, function) = (spawn.module.clone(), spawn.function.clone());
                return Ok(Self {
                    call: Invocation {
                        module,
                        function,
                        arguments,
                        leader,
                    },
                    tag: None,
                });
            }
        };
        let mut reader = Reader::new(&arguments);
        if reader.next()? != Token::List(parts) {
            return Err(Problem::Other("the list of arguments of `erpc`"));
        }
        let tag = if parts == 4 {
            Some(reader.skip()?.to_vec())
        } else {
            None
        };
        let call = invocation(&mut reader, leader)?;
        buffers::recycle(arguments);
        Ok(Self { call, tag })
    }

    /// Encodes `outcome` as the exit reason of the spawned process.
    pub(super) fn reason(tag: Option<Vec<u8>>, outcome: Outcome) -> Vec<u8> {
        let reason = match (&tag, outcome) {
            (Some(tag), Outcome::Returned(value)) => {
                let reason = tuple(&[tag, &atom("return"), &value]);
                buffers::recycle(value);
                reason
            }
            (
                Some(tag),
                Outcome::Raised {
                    class: Class::Error,
                    reason,
                    stack,
                },
            ) => tuple(&[tag, &atom("error"), &reason, &stack]),
            (Some(tag), Outcome::Raised { class, reason, .. }) => {
                tuple(&[tag, &atom(class.name()), &reason])
            }
            (None, outcome) => exit_reason(outcome),
        };
        // The other node could not read an oversized reason, so send `system_limit` instead.
        if reason.len() < LARGEST / 2 {
            reason
        } else {
            atom("system_limit")
        }
    }

    pub(super) fn split(self) -> (Invocation, Option<Vec<u8>>) {
        (self.call, self.tag)
    }
}

/// Reads a module, a function and a list of arguments.
pub(super) fn invocation(
    reader: &mut Reader<'_>,
    leader: Option<Pid>,
) -> Result<Invocation, Problem> {
    let mut name = || Ok(Atom::new(reader.atom()?.into_owned()));
    let (module, function) = (name()?, name()?);
    Ok(Invocation {
        module,
        function,
        arguments: buffers::copy(reader.skip()?),
        leader,
    })
}

/// Converts the outcome of a function to the exit reason of the process that was spawned to run it,
/// without `erpc`.
fn exit_reason(outcome: Outcome) -> Vec<u8> {
    match outcome {
        Outcome::Returned(_) => atom("normal"),
        Outcome::Raised {
            class: Class::Exit,
            reason,
            ..
        } => reason,
        Outcome::Raised {
            class: Class::Error,
            reason,
            stack,
        } => tuple(&[&reason, &stack]),
        Outcome::Raised {
            class: Class::Throw,
            reason,
            stack,
        } => tuple(&[&tuple(&[&atom("nocatch"), &reason]), &stack]),
    }
}

/// Encodes an outcome as the value that `rpc` returns to its caller.
pub(super) fn rpc_reply(outcome: Outcome) -> Vec<u8> {
    match outcome {
        Outcome::Returned(value)
        | Outcome::Raised {
            class: Class::Throw,
            reason: value,
            ..
        } => value,
        raised => tuple(&[
            &atom("badrpc"),
            &tuple(&[&atom("EXIT"), &exit_reason(raised)]),
        ]),
    }
}

/// The tag that this node passes as the first argument of `erpc:execute_call/4`: the encoded
/// integer 0.
const TAG: [u8; 2] = [97, 0];

/// The arguments of `erpc:execute_call/4`.
pub(super) fn execute_call(module: &str, function: &str, arguments: &[u8]) -> Vec<u8> {
    list(&[&TAG, &atom(module), &atom(function), arguments])
}

/// The arguments of `erpc:execute_cast/3`.
pub(super) fn execute_cast(module: &str, function: &str, arguments: &[u8]) -> Vec<u8> {
    list(&[&atom(module), &atom(function), arguments])
}

/// Decodes the outcome of `erpc:execute_call/4` from the exit reason of the process that ran it.
pub(super) fn outcome(reason: &[u8]) -> Outcome {
    let read = || {
        let mut reader = Reader::new(reason);
        let parts = reader.tuple()?;
        if reader.unsigned()? != 0 {
            return Err(Problem::Other("an outcome"));
        }
        let kind = reader.atom()?;
        let value = reader.skip()?.to_vec();
        let class = match &*kind {
            "return" => return Ok(Outcome::Returned(value)),
            "throw" => Class::Throw,
            "exit" => Class::Exit,
            "error" => Class::Error,
            _ => return Err(Problem::Other("an outcome")),
        };
        let stack = if parts == 4 {
            reader.skip()?.to_vec()
        } else {
            list(&[])
        };
        Ok(Outcome::Raised {
            class,
            reason: value,
            stack,
        })
    };
    // An exit reason of any other shape means that the process was killed.
    read().unwrap_or_else(|_| Outcome::Raised {
        class: Class::Exit,
        reason: reason.to_vec(),
        stack: list(&[]),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_survive_the_way_back() {
        let (reason, stack) = (atom("badarg"), list(&[]));
        let raised = |class| Outcome::Raised {
            class,
            reason: reason.clone(),
            stack: stack.clone(),
        };
        for expected in [
            Outcome::Returned(atom("ok")),
            raised(Class::Throw),
            raised(Class::Exit),
            raised(Class::Error),
        ] {
            assert_eq!(
                outcome(&Task::reason(Some(TAG.to_vec()), expected.clone())),
                expected
            );
        }
        assert_eq!(
            outcome(&atom("killed")),
            Outcome::Raised {
                class: Class::Exit,
                reason: atom("killed"),
                stack
            }
        );
    }

    #[test]
    fn a_dropped_call_ends() {
        let (send, receive) = std::sync::mpsc::channel();
        drop(Done::new(move |outcome| send.send(outcome).unwrap()));
        assert!(matches!(
            receive.recv().unwrap(),
            Outcome::Raised {
                class: Class::Exit,
                ..
            }
        ));
    }
}
