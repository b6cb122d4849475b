//! Finds where the calls of an Erlang node are blocked, from the stack of each call's process and
//! the stacks of the processes that it waits for.

use std::collections::{HashMap, VecDeque};

use peer_base::util::threads;
use peer_base::util::timeouts::{Deadline, PORT_CONNECT_TIMEOUT};
use peer_node::protocol::wire::message::WaitingFunction;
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

        match (file, line) {
            (Some(file), Some(line)) => format!("at {file}:{line} {function}"),
            _ => function,
        }
    }

    fn is_user_code(&self) -> bool {
        let Self(module, ..) = self;
        !FORWARDING_MODULES.contains(&module.as_str())
    }
}

impl ErlangProcessInfo {
    /// Whether the process is waiting for a reply from another process, which it monitors during
    /// the wait.
    fn is_calling(&self) -> bool {
        let Some(ErlangStackFrame(module, function, ..)) = self.current_stacktrace.first() else {
            return false;
        };

        match module.as_str() {
            "gen" => function == "do_call",
            "erpc" => function == "call",
            "Elixir.Task" => function.as_str().starts_with("await"),
            _ => false,
        }
    }

    /// Names the process `pid` by its registered name, if it has one. The name is followed by the
    /// process's node, unless that is `home_node`.
    fn display_name(&self, pid: &Pid, home_node: &Atom) -> String {
        match self.registered_name.trim_start_matches("Elixir.") {
            "" => pid.to_string(),
            name if pid.node == *home_node => format!("`{name}`"),
            name => format!("`{name}` on {}", pid.node.as_str()),
        }
    }

    /// Formats the innermost frame of user code, followed by all frames of the stack.
    fn format_stack(&self) -> String {
        let frames = &self.current_stacktrace;
        let Some(innermost_frame) = frames.first() else {
            return String::new();
        };
        let user_frame = frames.iter().find(|frame| frame.is_user_code());

        let mut text = user_frame.unwrap_or(innermost_frame).text();
        for frame in frames {
            text += &format!("\n    {}", frame.text());
        }
        text
    }
}

/// Returns the name of each call in flight, and where the call is waiting. The result is empty if
/// the node does not answer.
pub(crate) fn blocked_call_stacks(peer: &Incarnation, deadline: Deadline) -> Vec<WaitingFunction> {
    // A stopped node cannot answer, so do not wait for the deadline.
    if peer.pause.is_paused() || peer.process.is_stopped() {
        return Vec::new();
    }

    let inspector = ErlangInspector { peer, deadline };
    threads::block_on(inspector.blocked_call_stacks()).unwrap_or_default()
}

struct ErlangInspector<'a> {
    peer: &'a Incarnation,
    deadline: Deadline,
}

impl ErlangInspector<'_> {
    /// Calls a function in the peer. Returns `None` if the call fails, or does not return a `T`.
    async fn call<T: DeserializeOwned>(
        &self,
        module: &str,
        function: &str,
        args: impl Serialize,
    ) -> Option<T> {
        match call(self.peer, module, function, &args, self.deadline).await? {
            Ok(value) => value.get().ok(),
            Err(_exception) => None,
        }
    }

    /// Calls a function of the module `erlang` on any node of the peer's cluster. The call has a
    /// short time limit of its own, because that node may not answer.
    async fn call_on_node<T: DeserializeOwned>(
        &self,
        node: &Atom,
        function: &'static str,
        args: Vec<Term>,
    ) -> Option<T> {
        let module = Atom::new("erlang");
        let timeout_millis = PORT_CONNECT_TIMEOUT.as_millis();
        let erpc_args = (node, module, Atom::new(function), args, timeout_millis);
        self.call("erpc", "call", erpc_args).await
    }

    async fn blocked_call_stacks(&self) -> Option<Vec<WaitingFunction>> {
        let pids = self.list_call_processes().await?;
        let mut calls = self.peer.link.calls.in_flight();
        // Processes can be matched to calls only by their order, so the two counts must be equal.
        if calls.len() != pids.len() {
            return None;
        }
        // Put the oldest call first, as in `pids`.
        calls.sort_by_key(|call| std::cmp::Reverse(call.elapsed));

        let mut stacks = Vec::new();
        for (call, pid) in calls.iter().zip(pids).take(MAX_DESCRIBED) {
            if let Some(chain) = self.describe_wait_chain(pid).await {
                stacks.push(WaitingFunction {
                    name: call.name.function.to_string(),
                    location: chain,
                });
            }
        }
        Some(stacks)
    }

    /// Returns the processes that run the calls in flight, oldest first.
    async fn list_call_processes(&self) -> Option<Vec<Pid>> {
        let source = Charlist::new(LIST_CALL_PROCESSES_CODE);
        let (_ok, tokens, _end_line): (Atom, Term, Term) =
            self.call("erl_scan", "string", (source,)).await?;
        let (_ok, code): (Atom, Term) = self.call("erl_parse", "parse_exprs", (tokens,)).await?;

        let bindings = Term::List(Vec::new());
        let (_value_tag, pids, _bindings): (Atom, Vec<Pid>, Term) =
            self.call("erl_eval", "exprs", (code, bindings)).await?;
        Some(pids)
    }

    async fn process_info(&self, pid: &Pid) -> Option<ErlangProcessInfo> {
        let items = ["registered_name", "current_stacktrace", "monitors"]
            .map(|item| Term::Atom(Atom::new(item)));
        let args = vec![Term::Pid(pid.clone()), Term::List(items.into())];
        self.call_on_node(&pid.node, "process_info", args).await
    }

    /// Resolves the target of a monitor, which is a pid or `{Name, Node}`, to a pid.
    async fn resolve_monitor_target(&self, item: &Term) -> Option<Pid> {
        match item.get::<(Term, Atom)>() {
            Ok((name, node)) => self.call_on_node(&node, "whereis", vec![name]).await,
            Err(_) => item.get().ok(),
        }
    }

    /// Returns at most `count` of the processes that `waiter` monitors. Processes that are
    /// themselves waiting for a reply come first. The information is `None` for a process that
    /// cannot be inspected.
    async fn likely_blockers(
        &self,
        waiter: &ErlangProcessInfo,
        count: usize,
    ) -> Vec<(Pid, Option<ErlangProcessInfo>)> {
        let mut blockers = Vec::new();
        for (_, item) in waiter.monitors.iter().take(MAX_INSPECTED_MONITORS) {
            if let Some(pid) = self.resolve_monitor_target(item).await {
                let info = self.process_info(&pid).await;
                blockers.push((pid, info));
            }
        }

        blockers.sort_by_key(|(_, info)| !info.as_ref().is_some_and(ErlangProcessInfo::is_calling));
        blockers.truncate(count);
        blockers
    }

    /// Describes the process that runs a call, and then the processes that it monitors. Continues
    /// from each of those that is itself waiting for a reply. Returns `None` if the call's process
    /// cannot be inspected.
    async fn describe_wait_chain(&self, call_pid: Pid) -> Option<String> {
        let call_info = self.process_info(&call_pid).await?;
        let mut text = call_info.format_stack();

        // The search is breadth-first. Both collections have the name by which `text` refers to a
        // process.
        let mut described = HashMap::from([(call_pid.clone(), "the call".to_owned())]);
        let mut waiters = VecDeque::from([("the call".to_owned(), call_info)]);
        // A cycle proves a deadlock only while each process waits for exactly one other.
        let mut are_all_waits_certain = true;

        while let Some((waiter_name, waiter_info)) = waiters.pop_front() {
            let is_wait_certain = waiter_info.is_calling() && waiter_info.monitors.len() == 1;
            are_all_waits_certain &= is_wait_certain;
            let verb = if is_wait_certain {
                "waits for"
            } else {
                "monitors"
            };

            let max_count = MAX_DESCRIBED.saturating_sub(described.len());
            let blockers = self.likely_blockers(&waiter_info, max_count).await;
            let omitted = waiter_info.monitors.len() - blockers.len();

            for (pid, info) in blockers {
                text += &format!("\n  {waiter_name} {verb} ");
                if let Some(name) = described.get(&pid) {
                    text += name;
                    if are_all_waits_certain {
                        text += ": a deadlock";
                    }
                } else if let Some(info) = info {
                    let name = info.display_name(&pid, &call_pid.node);
                    text += &format!("{name}, {}", info.format_stack());
                    described.insert(pid, name.clone());
                    if info.is_calling() {
                        waiters.push_back((name, info));
                    }
                } else {
                    text += &format!("{pid}, whose stack is unknown");
                }
            }
            if omitted > 0 {
                text += &format!("\n  {waiter_name} has {omitted} more monitors");
            }
        }
        Some(text)
    }
}
