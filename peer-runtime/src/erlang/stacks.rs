//! Finds where the calls of an Erlang node are blocked, from the stack of each call's process and
//! the stacks of the processes that it waits for.

use std::collections::VecDeque;

use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, PORT_CONNECT_TIMEOUT};
use peer_node::term::{Atom, Charlist, Pid, Term};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::calls::call;
use crate::state::incarnation::Incarnation;

/// Erlang code that lists the processes that run the other calls in flight, oldest first. This code
/// itself runs as a call, so it looks for processes that resemble its own process: they have the
/// same initial call, and the same process monitors them. If the control connection is Erlang
/// distribution, the code compares the group leader and the node of the monitoring process instead
/// of that process's pid.
const LIST_CALL_PROCESSES_CODE: &str = "
    Kind = fun(P) ->
        case process_info(P, [initial_call, group_leader, monitored_by]) of
            [{_, {erpc, _, _} = Call}, {_, Leader}, {_, By}] -> [{Call, Leader, node(B)} || B <- By, is_pid(B)];
            [{_, Call}, _, {_, By}] -> [{Call, B} || B <- By];
            undefined -> []
        end
    end,
    [Own | _] = Kind(self()),
    lists:sort([P || P <- processes(), P =/= self(), lists:member(Own, Kind(P))]).";

/// Maximum number of calls to describe, and of processes to describe for each call.
const MAX_DESCRIBED: usize = 8;
/// Maximum number of monitors to inspect for one process.
const MAX_INSPECTED_MONITORS: usize = 200;

/// Modules that only forward a call or wait for its answer, as opposed to user code.
const FORWARDING_MODULES: [&str; 15] = [
    "gen",
    "gen_server",
    "gen_statem",
    "proc_lib",
    "peer",
    "erpc",
    "rpc",
    "timer",
    "erl_eval",
    "prim_eval",
    "elixir",
    "Elixir.GenServer",
    "Elixir.Agent",
    "Elixir.Task",
    "Elixir.Process",
];

/// The result of `process_info/2`.
#[derive(Deserialize)]
struct ErlangProcessInfo {
    /// Empty if the process has no registered name.
    registered_name: String,
    current_stacktrace: Vec<ErlangStackFrame>,
    monitors: Vec<(Atom, Term)>,
}

/// Module, function, arity and source location.
#[derive(Deserialize)]
struct ErlangStackFrame(Atom, Atom, Term, ErlangFrameLocation);

#[derive(Deserialize)]
struct ErlangFrameLocation {
    file: Option<String>,
    line: Option<u32>,
}

impl ErlangStackFrame {
    fn text(&self) -> String {
        let Self(module, function, arity, ErlangFrameLocation { file, line }) = self;
        let function = match module.as_str().strip_prefix("Elixir.") {
            Some(module) => format!("in {module}.{}/{arity}", function.as_str()),
            None => format!("in {module}:{function}/{arity}"),
        };
        file.as_ref().zip(*line).map_or_else(
            || function.clone(),
            |(file, line)| format!("at {file}:{line} {function}"),
        )
    }
}

impl ErlangProcessInfo {
    /// Whether the process is waiting for a reply from another process, which it monitors during
    /// the wait.
    fn is_calling(&self) -> bool {
        self.current_stacktrace
            .first()
            .is_some_and(
                |ErlangStackFrame(module, function, ..)| match module.as_str() {
                    "gen" => function == "do_call",
                    "erpc" => function == "call",
                    "Elixir.Task" => function.as_str().starts_with("await"),
                    _ => false,
                },
            )
    }

    /// Formats the innermost frame of user code, followed by all frames of the stack.
    fn format_stack(&self) -> String {
        let frames = &self.current_stacktrace;
        let own = frames
            .iter()
            .find(|frame| !FORWARDING_MODULES.contains(&frame.0.as_str()))
            .or(frames.first());
        let all = frames.iter().map(|frame| format!("\n    {}", frame.text()));
        own.map(ErlangStackFrame::text)
            .into_iter()
            .chain(all)
            .collect()
    }
}

/// Returns the name of each call in flight, and where the call is waiting. The result is empty if
/// the node does not answer.
pub(crate) fn blocked_call_stacks(peer: &Incarnation, deadline: Deadline) -> Vec<(String, String)> {
    if peer.pause.is_paused() || peer.process.is_stopped() {
        return Vec::new();
    }
    threads::block_on(ErlangInspector { peer, deadline }.blocked_call_stacks()).unwrap_or_default()
}

struct ErlangInspector<'a> {
    peer: &'a Incarnation,
    deadline: Deadline,
}

impl ErlangInspector<'_> {
    async fn call<T: DeserializeOwned>(
        &self,
        module: &str,
        function: &str,
        args: impl Serialize,
    ) -> Option<T> {
        call(self.peer, module, function, &args, self.deadline)
            .await?
            .ok()?
            .get()
            .ok()
    }

    /// Calls a function of the module `erlang` on any node of the peer's cluster.
    async fn call_on_node<T: DeserializeOwned>(
        &self,
        node: &Atom,
        function: &'static str,
        args: Vec<Term>,
    ) -> Option<T> {
        self.call(
            "erpc",
            "call",
            (
                node,
                Atom::new("erlang"),
                Atom::new(function),
                args,
                PORT_CONNECT_TIMEOUT.as_millis(),
            ),
        )
        .await
    }

    async fn blocked_call_stacks(&self) -> Option<Vec<(String, String)>> {
        let (_, tokens, _): (Atom, Term, Term) = self
            .call(
                "erl_scan",
                "string",
                (Charlist::new(LIST_CALL_PROCESSES_CODE),),
            )
            .await?;
        let (_, code): (Atom, Term) = self.call("erl_parse", "parse_exprs", (tokens,)).await?;
        let (_, pids, _): (Atom, Vec<Pid>, Term) = self
            .call("erl_eval", "exprs", (code, Term::List(Vec::new())))
            .await?;
        let mut calls = self.peer.link.calls.in_flight();
        // Processes can be matched to calls only by their order, so the two counts must be equal.
        if calls.len() != pids.len() {
            return None;
        }
        calls.sort_by_key(|call| std::cmp::Reverse(call.elapsed));
        let mut places = Vec::new();
        for (call, pid) in calls.iter().zip(pids).take(MAX_DESCRIBED) {
            places.extend(
                self.describe_wait_chain(pid)
                    .await
                    .map(|chain| (call.name.function.to_string(), chain)),
            );
        }
        Some(places)
    }

    async fn process_info(&self, pid: &Pid) -> Option<ErlangProcessInfo> {
        let items = ["registered_name", "current_stacktrace", "monitors"]
            .map(|item| Term::Atom(Atom::new(item)));
        self.call_on_node(
            &pid.node,
            "process_info",
            vec![Term::Pid(pid.clone()), Term::List(items.into())],
        )
        .await
    }

    /// Resolves the target of a monitor, which is a pid or `{Name, Node}`, to a pid.
    async fn resolve_monitor_target(&self, item: &Term) -> Option<Pid> {
        match item.get::<(Term, Atom)>() {
            Ok((name, node)) => self.call_on_node(&node, "whereis", vec![name]).await,
            Err(_) => item.get().ok(),
        }
    }

    /// Returns at most `count` of the processes that `waiter` monitors. Processes that are
    /// themselves waiting for a reply come first.
    async fn likely_blockers(
        &self,
        waiter: &ErlangProcessInfo,
        count: usize,
    ) -> Vec<(Pid, Option<ErlangProcessInfo>)> {
        let mut others = Vec::new();
        for (_, item) in waiter.monitors.iter().take(MAX_INSPECTED_MONITORS) {
            if let Some(pid) = self.resolve_monitor_target(item).await {
                let info = self.process_info(&pid).await;
                others.push((pid, info));
            }
        }
        others.sort_by_key(|(_, info)| !info.as_ref().is_some_and(ErlangProcessInfo::is_calling));
        others.truncate(count);
        others
    }

    /// Describes the process that runs a call, and then the processes that it monitors,
    /// transitively.
    async fn describe_wait_chain(&self, first: Pid) -> Option<String> {
        let info = self.process_info(&first).await?;
        let mut text = info.format_stack();
        let mut seen = vec![(first, "the call".to_owned())];
        let mut left = VecDeque::from([("the call".to_owned(), info)]);
        // Whether each process so far waits for exactly one other.
        let mut is_chain = true;
        while let Some((waiter, info)) = left.pop_front() {
            let is_certain = info.is_calling() && info.monitors.len() == 1;
            is_chain &= is_certain;
            let verb = if is_certain { "waits for" } else { "monitors" };
            let others = self
                .likely_blockers(&info, MAX_DESCRIBED.saturating_sub(seen.len()))
                .await;
            let omitted = info.monitors.len() - others.len();
            for (pid, info) in others {
                if let Some((_, name)) = seen.iter().find(|(known, _)| *known == pid) {
                    text += &format!(
                        "\n  {waiter} {verb} {name}{}",
                        if is_chain { ": a deadlock" } else { "" }
                    );
                    continue;
                }
                let Some(info) = info else {
                    text += &format!("\n  {waiter} {verb} {pid}, whose stack is unknown");
                    continue;
                };
                let name = match info.registered_name.trim_start_matches("Elixir.") {
                    "" => pid.to_string(),
                    name if pid.node == seen[0].0.node => format!("`{name}`"),
                    name => format!("`{name}` on {}", pid.node.as_str()),
                };
                text += &format!("\n  {waiter} {verb} {name}, {}", info.format_stack());
                seen.push((pid, name.clone()));
                if info.is_calling() {
                    left.push_back((name, info));
                }
            }
            if omitted > 0 {
                text += &format!("\n  {waiter} has {omitted} more monitors");
            }
        }
        Some(text)
    }
}
