//! Function calls between nodes: their requests and their outcomes.
//!
//! A call through `erpc` spawns a monitored process that runs
//! `erpc:execute_call(Tag, Module, Function, Arguments)`. The exit reason of that process is the
//! outcome: `{Tag, return | throw | exit, Value}` or `{Tag, error, Reason, Stack}`. A cast spawns
//! `erpc:execute_cast(Module, Function, Arguments)` without a monitor.
//!
//! Terms are read with a [`Reader`], whose `skip` returns the next whole term, still encoded.
//! `DecodeError::Other` names what was expected instead of the term that was found.

use std::fmt;
use std::sync::{Arc, OnceLock};

use peer_base::util::buffers;

use super::control::{DistSpawnRequest, MAX_FRAME_BYTES};
use super::encoded::{atom, list, tuple};
pub use crate::diag::error::Class;
use crate::term::reader::{DecodeError, Reader, Token};
use crate::term::{Atom, Pid};

/// The functions that other nodes can call.
pub trait RpcHandler: Send + Sync {
    /// Starts a call. Must return without blocking, because it may run on the I/O thread.
    fn run(&self, call: RpcCall, responder: RpcResponder);
}

/// The functions that every node in this process serves.
static RPC_HANDLER: OnceLock<Arc<dyn RpcHandler>> = OnceLock::new();

/// Sets the functions that nodes of this process serve. Call it before main.
pub fn set_rpc_handler(functions: impl RpcHandler + 'static) {
    // This function is called only once, so `set` cannot fail.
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
    fn run(&self, call: RpcCall, responder: RpcResponder) {
        responder.send(RpcOutcome::undef(&call));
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

    /// Creates an `exit` exception with an encoded reason and an empty stack trace.
    fn exit(reason: Vec<u8>) -> Self {
        Self::Raised {
            class: Class::Exit,
            reason,
            stack: list(&[]),
        }
    }

    /// Creates the `undef` error for a call to a function that this node does not have.
    pub(crate) fn undef(call: &RpcCall) -> Self {
        let module = atom(call.module.as_str());
        let function = atom(call.function.as_str());
        // As in Erlang, the stack names the missing function, with an empty source location.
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
    pub fn new(callback: impl FnOnce(RpcOutcome) + Send + 'static) -> Self {
        Self(Some(Box::new(callback)))
    }

    pub fn send(mut self, outcome: RpcOutcome) {
        if let Some(callback) = self.0.take() {
            callback(outcome);
        }
    }
}

impl Drop for RpcResponder {
    fn drop(&mut self) {
        if let Some(callback) = self.0.take() {
            callback(RpcOutcome::exit(atom("killed")));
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
    pub(super) erpc_tag: Option<Vec<u8>>,
}

impl SpawnTask {
    /// Reads the call from a spawn request. For a request of `erpc`, that is the wrapped call.
    pub(super) fn new(spawn: &DistSpawnRequest, arguments: Vec<u8>) -> Result<Self, DecodeError> {
        let group_leader = Some(spawn.group_leader.clone());
        let Some(kind) = ErpcKind::of(spawn) else {
            let call = RpcCall {
                module: spawn.module.clone(),
                function: spawn.function.clone(),
                arguments,
                group_leader,
            };
            return Ok(Self {
                call,
                erpc_tag: None,
            });
        };

        let mut reader = Reader::new(&arguments);
        let list_header = reader.next()?;
        if list_header != Token::List(kind.arity().into()) {
            return Err(DecodeError::Other("the list of arguments of `erpc`"));
        }
        let erpc_tag = match kind {
            ErpcKind::Call => Some(reader.skip()?.to_vec()),
            ErpcKind::Cast => None,
        };
        let call = read_call(&mut reader, group_leader)?;

        buffers::recycle(arguments);
        Ok(Self { call, erpc_tag })
    }

    /// Encodes `outcome` as the exit reason of the spawned process. `tag` is the task's `erpc_tag`.
    pub(super) fn encode_exit_reason(tag: Option<Vec<u8>>, outcome: RpcOutcome) -> Vec<u8> {
        let reason = match tag {
            Some(tag) => erpc_exit_reason(&tag, outcome),
            None => exit_reason(outcome),
        };

        // The reason must fit into one frame, together with its control message. Half of the limit
        // leaves ample room for that message.
        if reason.len() < MAX_FRAME_BYTES / 2 {
            reason
        } else {
            atom("system_limit")
        }
    }
}

/// Reads a module, a function and a list of arguments.
pub(super) fn read_call(
    reader: &mut Reader<'_>,
    group_leader: Option<Pid>,
) -> Result<RpcCall, DecodeError> {
    Ok(RpcCall {
        module: Atom::new(reader.atom()?.into_owned()),
        function: Atom::new(reader.atom()?.into_owned()),
        arguments: buffers::copy(reader.skip()?),
        group_leader,
    })
}

/// Converts the outcome of a function to the exit reason that `erpc` expects.
fn erpc_exit_reason(tag: &[u8], outcome: RpcOutcome) -> Vec<u8> {
    match outcome {
        RpcOutcome::Returned(value) => {
            let reason = tuple(&[tag, &atom("return"), &value]);
            buffers::recycle(value);
            reason
        }
        RpcOutcome::Raised {
            class: Class::Error,
            reason,
            stack,
        } => tuple(&[tag, &atom("error"), &reason, &stack]),
        RpcOutcome::Raised { class, reason, .. } => tuple(&[tag, &atom(class.name()), &reason]),
    }
}

/// Converts the outcome of a function to the exit reason of the process that was spawned to run it,
/// without `erpc`. The forms are those with which an Erlang process exits.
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

/// Encodes an outcome as the value that `rpc` returns to its caller. In `rpc`, a thrown value
/// counts as a result, and any other exception becomes `{badrpc, {'EXIT', Reason}}`.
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

/// The function of the module `erpc` that a spawned process runs.
#[derive(Clone, Copy)]
pub(super) enum ErpcKind {
    Call,
    Cast,
}

impl ErpcKind {
    /// Returns `None` if the request spawns any other function.
    fn of(spawn: &DistSpawnRequest) -> Option<Self> {
        if spawn.module != "erpc" {
            return None;
        }
        [Self::Call, Self::Cast].into_iter().find(|kind| {
            spawn.function == kind.function() && spawn.arity == u64::from(kind.arity())
        })
    }

    pub(super) fn function(self) -> &'static str {
        match self {
            Self::Call => "execute_call",
            Self::Cast => "execute_cast",
        }
    }

    pub(super) fn arity(self) -> u8 {
        match self {
            Self::Call => 4,
            Self::Cast => 3,
        }
    }
}

/// The name of a function on another node.
#[derive(Clone, Copy, Debug)]
pub struct ErlangFunction<'a> {
    pub(super) module: &'a str,
    pub(super) name: &'a str,
}

impl<'a> ErlangFunction<'a> {
    pub fn new(module: &'a str, name: &'a str) -> Self {
        Self { module, name }
    }
}

/// A call or a cast that this node sends to another node.
pub(super) struct ErpcRequest {
    pub(super) kind: ErpcKind,
    /// The encoded argument list for the function that `kind` names.
    pub(super) arguments: Vec<u8>,
}

impl ErpcRequest {
    pub(super) fn call(function: ErlangFunction<'_>, arguments: &[u8]) -> Self {
        let ErlangFunction { module, name } = function;
        Self {
            kind: ErpcKind::Call,
            arguments: list(&[&ERPC_TAG, &atom(module), &atom(name), arguments]),
        }
    }

    pub(super) fn cast(function: ErlangFunction<'_>, arguments: &[u8]) -> Self {
        let ErlangFunction { module, name } = function;
        Self {
            kind: ErpcKind::Cast,
            arguments: list(&[&atom(module), &atom(name), arguments]),
        }
    }
}

/// Decodes the outcome of `erpc:execute_call/4` from the exit reason of the process that ran it.
pub(super) fn decode_erpc_outcome(reason: &[u8]) -> RpcOutcome {
    // An exit reason that is no outcome means that the process was killed.
    read_erpc_outcome(reason).unwrap_or_else(|_| RpcOutcome::exit(reason.to_vec()))
}

/// Reads `{0, Kind, Value}` or `{0, Kind, Value, Stack}`, where 0 is [`ERPC_TAG`].
fn read_erpc_outcome(reason: &[u8]) -> Result<RpcOutcome, DecodeError> {
    let mut reader = Reader::new(reason);
    let tuple_size = reader.tuple()?;
    let tag = reader.unsigned()?;
    if tag != 0 {
        return Err(DecodeError::Other("an outcome"));
    }

    let kind = reader.atom()?;
    let value = reader.skip()?.to_vec();
    let class = match &*kind {
        "return" => return Ok(RpcOutcome::Returned(value)),
        "throw" => Class::Throw,
        "exit" => Class::Exit,
        "error" => Class::Error,
        _ => return Err(DecodeError::Other("an outcome")),
    };

    let has_stack = tuple_size == 4;
    let stack = if has_stack {
        reader.skip()?.to_vec()
    } else {
        list(&[])
    };
    Ok(RpcOutcome::Raised {
        class,
        reason: value,
        stack,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcomes_survive_the_way_back() {
        let reason = atom("badarg");
        let stack = list(&[]);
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
        let (outcome_tx, outcome_rx) = std::sync::mpsc::channel();
        drop(RpcResponder::new(move |outcome| {
            outcome_tx.send(outcome).unwrap()
        }));
        assert!(matches!(
            outcome_rx.recv().unwrap(),
            RpcOutcome::Raised {
                class: Class::Exit,
                ..
            }
        ));
    }
}
