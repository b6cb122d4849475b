//! Evaluates Erlang or Elixir source code in a node.

use std::fmt;
use std::future::IntoFuture;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::timeouts::CALL_TIMEOUT;
use peer_node::api::codec::{CodecError, Encoding};
use peer_node::api::value::Decoded;
use peer_node::diag::error::{DetailedKind, Error};
use peer_node::protocol::wire::message::FunctionRef;
use peer_node::term::{Atom, Charlist, Term};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::calls::has_elixir;
use crate::calls::call::Call;
use crate::calls::send;
use crate::link::pending_calls::CallName;
use crate::state::incarnation::Incarnation;

/// The name of the operation in errors and reports.
const EVAL: &str = "eval";

/// Source code that is evaluated in an Erlang node when this value is awaited.
///
/// Needs the feature `erlang`.
///
/// [`Peer::eval`](crate::Peer::eval) returns this type. It waits 5 s for the result, unless
/// [`timeout`](Self::timeout) sets another limit.
///
/// ```test_harness,no_run
/// use peer::erlang::{Atom, Erlang};
/// use peer::prelude::*;
///
/// #[peer_test]
/// async fn a_slow_function_returns() -> peer::Result {
///     let node = ct_peer!({ erlang: Erlang::new() }).await?;
///     let _: Atom = node
///         .eval("timer:sleep(7000)")
///         .timeout(Duration::from_secs(10))
///         .await?;
///     Ok(())
/// }
/// ```
#[must_use = "the code is not evaluated until this is awaited"]
pub struct Eval<R> {
    peer: Arc<Incarnation>,
    name: CallName,
    code: String,
    timeout: Duration,
    result: PhantomData<fn() -> R>,
}

impl<R> Eval<R> {
    #[track_caller]
    pub(crate) fn new(peer: Arc<Incarnation>, code: String) -> Self {
        Self {
            peer,
            name: CallName::new(EVAL),
            code,
            timeout: CALL_TIMEOUT,
            result: PhantomData,
        }
    }

    /// Sets the time limit. It can be [`UNLIMITED`](crate::UNLIMITED).
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Calls a function that returns a tuple, and returns the elements of that tuple.
    async fn call(
        &self,
        module: &str,
        name: &str,
        args: impl Serialize,
    ) -> Result<Vec<Term>, Error> {
        let function = FunctionRef::Named {
            module,
            name,
            // Only Rust functions have a signature.
            signature: "",
        };
        let frame = send::encode_named_call(&self.peer, function, Encoding::Term, &args);
        let decode = |bytes: &[u8]| {
            let term = Term::decode(bytes).map_err(|problem| CodecError::Term(problem.into()))?;
            Ok(Decoded::unchanged(term))
        };
        let call = Call::new(Arc::clone(&self.peer), self.name.clone(), frame, decode);

        match call.timeout(self.timeout).await? {
            Term::Tuple(items) => Ok(items),
            other => Err(self.invalid_source_error(&other)),
        }
    }

    fn invalid_source_error(&self, answer: &Term) -> Error {
        self.peer.error(
            DetailedKind::BadArg,
            EVAL,
            format!("the source code is not valid: {answer}"),
        )
    }

    /// Evaluates the code as Elixir if the node was started with Elixir, and otherwise as Erlang.
    async fn run(&self) -> Result<Term, Error> {
        if has_elixir(&self.peer) {
            self.run_elixir().await
        } else {
            self.run_erlang().await
        }
    }

    async fn run_elixir(&self) -> Result<Term, Error> {
        // `eval_string` returns `{Value, Bindings}`. Run the user's code in a nested `eval_string`
        // and keep only its value, so that its variables are not sent back.
        let wrapper = "elem(Code.eval_string(code), 0)";
        let bindings = [(Atom::new("code"), &self.code)];

        let mut result = self
            .call("Code", "eval_string", (wrapper, bindings))
            .await?;
        Ok(result.swap_remove(0))
    }

    /// Scans, parses and evaluates the code, with one call to the node for each step.
    async fn run_erlang(&self) -> Result<Term, Error> {
        let source = Charlist::new(&self.code);
        let scan_result = self.call("erl_scan", "string", (source,)).await?;
        let mut tokens = self.ok_value(scan_result)?;
        if let Term::List(tokens) = &mut tokens {
            self.add_missing_dot(tokens);
        }

        let parse_result = self.call("erl_parse", "parse_exprs", (tokens,)).await?;
        let body = self.ok_value(parse_result)?;

        // `exprs` returns `{value, Value, Bindings}`. Wrap the code in a function, so that its
        // variables are not sent back.
        let expressions = [wrap_in_function_call(body)];
        let bindings = Term::List(Vec::new());
        let mut result = self
            .call("erl_eval", "exprs", (expressions, bindings))
            .await?;
        Ok(result.swap_remove(1))
    }

    /// Appends the token of the final full stop, which the parser needs and the user may omit.
    fn add_missing_dot(&self, tokens: &mut Vec<Term>) {
        let dot = Term::Atom(Atom::new("dot"));
        if let Some(Term::Tuple(last_token)) = tokens.last()
            && last_token.first() == Some(&dot)
        {
            return;
        }

        let last_line = self.code.lines().count().try_into().unwrap_or_default();
        tokens.push(Term::Tuple(vec![dot, Term::Integer(last_line)]));
    }

    /// Returns the second element of a tuple that begins with `ok`, and an error for any other
    /// tuple.
    fn ok_value(&self, mut items: Vec<Term>) -> Result<Term, Error> {
        match &items[..] {
            [Term::Atom(ok), _, ..] if ok == "ok" => Ok(items.swap_remove(1)),
            _ => Err(self.invalid_source_error(&Term::Tuple(items))),
        }
    }
}

/// Builds the syntax tree of `(fun() -> Body end)()`, in Erlang's abstract format.
fn wrap_in_function_call(body: Term) -> impl Serialize {
    let line = 1;
    let parameters = Term::List(Vec::new());
    let guards = Term::List(Vec::new());
    let arguments = Term::List(Vec::new());

    let clause = (Atom::new("clause"), line, parameters, guards, body);
    let function = (Atom::new("fun"), line, (Atom::new("clauses"), [clause]));
    (Atom::new("call"), line, function, arguments)
}

impl<R: DeserializeOwned + 'static> IntoFuture for Eval<R> {
    type Output = Result<R, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let value = self.run().await?;
            value.get().map_err(|error| {
                self.peer
                    .error(DetailedKind::Codec, EVAL, error.to_string())
            })
        })
    }
}

impl<R> fmt::Debug for Eval<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Eval")
            .field("code", &self.code)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}
