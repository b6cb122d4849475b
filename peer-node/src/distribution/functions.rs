//! Function calls from other nodes: decoding the requests, and encoding their outcomes.

use std::fmt;
use std::sync::{Arc, OnceLock};

use super::control::{DistSpawnRequest, MAX_FRAME_BYTES};
use super::encoded::{atom, list, tuple};
pub use crate::diag::error::Class;
use crate::term::reader::{Problem, Reader, Token};
use crate::term::{Atom, Pid};
use peer_base::util::buffers;

/// The functions that other nodes can call.
pub trait RpcHandler: Send + Sync {
    /// Starts a call. Must return without blocking, because it may run on the I/O thread.
    fn run(&self, call: RpcCall, done: RpcResponder);
}

/// The functions that every node in this process serves.
static RPC_HANDLER: OnceLock<Arc<dyn RpcHandler>> = OnceLock::new();

/// Sets the functions that nodes of this process serve. Call it before main.
pub fn set_rpc_handler(functions: impl RpcHandler + 'static) {
    // `serve` is called only once, so `set` cannot fail.
    let _ = RPC_HANDLER.set(Arc::new(functions));
}

pub(super) fn rpc_handler() -> Arc<dyn RpcHandler> {
    RPC_HANDLER
        .get()
        .cloned()
        .unwrap_or_else(|| Arc::new(NoFunctions))
}

/// The `RpcHandler` of a node that serves no functions of its own: every call fails with `undef`.
pub(super) struct NoFunctions;

impl RpcHandler for NoFunctions {
    fn run(&self, call: RpcCall, done: RpcResponder) {
        done.send(RpcOutcome::undef(&call));
    }
}

/// A function call from another node. The arguments are not validated, and may be any bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RpcCall {
    pub module: Atom,
    pub function: Atom,
    /// The arguments, as an encoded list.
    pub arguments: Vec<u8>,
    /// The process that receives the output of the call.
    pub group_leader: Option<Pid>,
}

/// How a call ended. All terms are encoded without the version byte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RpcOutcome {
    Returned(Vec<u8>),
    Raised {
        class: Class,
        reason: Vec<u8>,
        stack: Vec<u8>,
    },
}

impl RpcOutcome {
    /// Creates an `error` exception with an empty stack trace.
    pub fn error(reason: &str) -> Self {
        Self::Raised {
            class: Class::Error,
            reason: atom(reason),
            stack: list(&[]),
        }
    }

    /// Creates the `undef` error for a call to a function that this node does not have.
    pub(crate) fn undef(call: &RpcCall) -> Self {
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
pub struct RpcResponder(Option<Box<dyn FnOnce(RpcOutcome) + Send>>);

impl RpcResponder {
    pub fn new(done: impl FnOnce(RpcOutcome) + Send + 'static) -> Self {
        Self(Some(Box::new(done)))
    }

    pub fn send(mut self, outcome: RpcOutcome) {
        if let Some(done) = self.0.take() {
            done(outcome);
        }
    }
}

impl Drop for RpcResponder {
    fn drop(&mut self) {
        if let Some(done) = self.0.take() {
            done(RpcOutcome::Raised {
                class: Class::Exit,
                reason: atom("killed"),
                stack: list(&[]),
            });
        }
    }
}

impl fmt::Debug for RpcResponder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Done")
    }
}

/// The call that a spawned process runs.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SpawnTask {
    pub(super) call: RpcCall,
    /// Set for an `erpc` call. `erpc` receives the outcome as the exit reason of the process, and
    /// that reason is a tuple that starts with this tag.
    erpc_tag: Option<Vec<u8>>,
}

impl SpawnTask {
    pub(super) fn new(spawn: &DistSpawnRequest, arguments: Vec<u8>) -> Result<Self, Problem> {
        let leader = Some(spawn.group_leader.clone());
        let parts = match (spawn.module.as_str(), spawn.function.as_str(), spawn.arity) {
            ("erpc", "execute_call", 4) => 4,
            ("erpc", "execute_cast", 3) => 3,
            _ => {
                let (module, function) = (spawn.module.clone(), spawn.function.clone());
                return Ok(Self {
                    call: RpcCall {
                        module,
                        function,
                        arguments,
                        group_leader: leader,
                    },
                    erpc_tag: None,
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
        let call = read_call(&mut reader, leader)?;
        buffers::recycle(arguments);
        Ok(Self {
            call,
            erpc_tag: tag,
        })
    }

    /// Encodes `outcome` as the exit reason of the spawned process.
    pub(super) fn encode_exit_reason(tag: Option<Vec<u8>>, outcome: RpcOutcome) -> Vec<u8> {
        let reason = match (&tag, outcome) {
            (Some(tag), RpcOutcome::Returned(value)) => {
                let reason = tuple(&[tag, &atom("return"), &value]);
                buffers::recycle(value);
                reason
            }
            (
                Some(tag),
                RpcOutcome::Raised {
                    class: Class::Error,
                    reason,
                    stack,
                },
            ) => tuple(&[tag, &atom("error"), &reason, &stack]),
            (Some(tag), RpcOutcome::Raised { class, reason, .. }) => {
                tuple(&[tag, &atom(class.name()), &reason])
            }
            (None, outcome) => exit_reason(outcome),
        };
        // The other node could not read an oversized reason, so send `system_limit` instead.
        if reason.len() < MAX_FRAME_BYTES / 2 {
            reason
        } else {
            atom("system_limit")
        }
    }

    pub(super) fn into_parts(self) -> (RpcCall, Option<Vec<u8>>) {
        (self.call, self.erpc_tag)
    }
}

/// Reads a module, a function and a list of arguments.
pub(super) fn read_call(reader: &mut Reader<'_>, leader: Option<Pid>) -> Result<RpcCall, Problem> {
    let mut name = || Ok(Atom::new(reader.atom()?.into_owned()));
    let (module, function) = (name()?, name()?);
    Ok(RpcCall {
        module,
        function,
        arguments: buffers::copy(reader.skip()?),
        group_leader: leader,
    })
}

/// Converts the outcome of a function to the exit reason of the process that was spawned to run it,
/// without `erpc`.
fn exit_reason(outcome: RpcOutcome) -> Vec<u8> {
    match outcome {
        RpcOutcome::Returned(_) => atom("normal"),
        RpcOutcome::Raised {
            class: Class::Exit,
            reason,
            ..
        } => reason,
        RpcOutcome::Raised {
            class: Class::Error,
            reason,
            stack,
        } => tuple(&[&reason, &stack]),
        RpcOutcome::Raised {
            class: Class::Throw,
            reason,
            stack,
        } => tuple(&[&tuple(&[&atom("nocatch"), &reason]), &stack]),
    }
}

/// Encodes an outcome as the value that `rpc` returns to its caller.
pub(super) fn rpc_reply(outcome: RpcOutcome) -> Vec<u8> {
    match outcome {
        RpcOutcome::Returned(value)
        | RpcOutcome::Raised {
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
const ERPC_TAG: [u8; 2] = [97, 0];

/// The arguments of `erpc:execute_call/4`.
pub(super) fn execute_call_arguments(module: &str, function: &str, arguments: &[u8]) -> Vec<u8> {
    list(&[&ERPC_TAG, &atom(module), &atom(function), arguments])
}

/// The arguments of `erpc:execute_cast/3`.
pub(super) fn execute_cast_arguments(module: &str, function: &str, arguments: &[u8]) -> Vec<u8> {
    list(&[&atom(module), &atom(function), arguments])
}

/// Decodes the outcome of `erpc:execute_call/4` from the exit reason of the process that ran it.
pub(super) fn decode_erpc_outcome(reason: &[u8]) -> RpcOutcome {
    let read = || {
        let mut reader = Reader::new(reason);
        let parts = reader.tuple()?;
        if reader.unsigned()? != 0 {
            return Err(Problem::Other("an outcome"));
        }
        let kind = reader.atom()?;
        let value = reader.skip()?.to_vec();
        let class = match &*kind {
            "return" => return Ok(RpcOutcome::Returned(value)),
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
        Ok(RpcOutcome::Raised {
            class,
            reason: value,
            stack,
        })
    };
    // An exit reason of any other shape means that the process was killed.
    read().unwrap_or_else(|_| RpcOutcome::Raised {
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
        let raised = |class| RpcOutcome::Raised {
            class,
            reason: reason.clone(),
            stack: stack.clone(),
        };
        for expected in [
            RpcOutcome::Returned(atom("ok")),
            raised(Class::Throw),
            raised(Class::Exit),
            raised(Class::Error),
        ] {
            assert_eq!(
                decode_erpc_outcome(&SpawnTask::encode_exit_reason(
                    Some(ERPC_TAG.to_vec()),
                    expected.clone()
                )),
                expected
            );
        }
        assert_eq!(
            decode_erpc_outcome(&atom("killed")),
            RpcOutcome::Raised {
                class: Class::Exit,
                reason: atom("killed"),
                stack
            }
        );
    }

    #[test]
    fn a_dropped_call_ends() {
        let (send, receive) = std::sync::mpsc::channel();
        drop(RpcResponder::new(move |outcome| {
            send.send(outcome).unwrap()
        }));
        assert!(matches!(
            receive.recv().unwrap(),
            RpcOutcome::Raised {
                class: Class::Exit,
                ..
            }
        ));
    }
}
