//! Says which node keeps a test waiting, and where that node is.

use super::actor::{Actor, Progress, WaitKind};
use super::evidence::{Group, STRONG};
use super::place::{location, path};
use super::sampled::Sampled;
use super::thread::Thread;
use crate::stacks::view::{Functions, Hang, Suspect};

/// How many members of a deadlock are shown.
const MEMBERS: usize = 8;

/// Finds what may keep the nodes from answering. Among equals, nodes that `failure` names come first.
pub(super) fn hang(sampled: &Sampled, failure: &str) -> Hang {
    let mut nodes: Vec<_> = sampled.ranked().collect();
    nodes.sort_by_key(|(node, ranked)| (!failure.contains(node), !ranked.ignores_client));
    let stopped = sampled.nodes.iter().find(|node| node.sample.is_stopped());
    let stopped = stopped.map(|node| format!("`{}` does not run: a signal such as SIGSTOP has stopped it", node.name));
    let deadlock = nodes.iter().find_map(|(node, ranked)| Some(format!("`{node}` {}", deadlock(&ranked.deadlock)?)));
    let mut groups: Vec<_> =
        nodes.iter().flat_map(|(node, ranked)| ranked.groups.iter().map(move |it| (*node, it))).collect();
    groups.retain(|(_, group)| group.score > 0);
    groups.sort_by_key(|(_, group)| std::cmp::Reverse(group.score));
    // A holder is shown with the actor that waits for it.
    let (mut shown, mut suspects) = (Vec::new(), Vec::new());
    for (node, group) in groups {
        if !shown.contains(&(node, &group.actor.frames)) {
            shown.extend(group.holders.iter().chain([&group.actor]).map(|actor| (node, &actor.frames)));
            suspects.push(suspect(node, group));
        }
    }
    let cycle = nodes.iter().map(|(_, ranked)| &ranked.deadlock).find(|cycle| !cycle.is_empty());
    let deadlock_ends = cycle.is_some_and(|cycle| cycle.iter().any(|actor| actor.has_timeout));
    Hang {
        stopped,
        deadlock,
        deadlock_ends,
        suspects,
        ignores_client: nodes.iter().any(|(_, ranked)| ranked.ignores_client),
    }
}

fn suspect(node: &str, Group { actor, count, evidence, score, holders }: &Group) -> Suspect {
    let more = if *count > 1 { format!(" (one of {count})") } else { String::new() };
    let evidence = evidence[..evidence.len().min(2)].join(" and ");
    let mut text =
        format!("`{node}` has a {}{more} that {evidence}, {}", actor.kind(), path(&actor.frames).unwrap_or_default());
    for (waiter, holder) in std::iter::once(actor).chain(holders).zip(holders) {
        let what = match waiter.wait().map(|wait| wait.kind) {
            Some(WaitKind::FullChannel) => "the receiver is in",
            Some(WaitKind::Permit) => "a permit is held by",
            Some(WaitKind::Reply) => "the reply is due from",
            Some(WaitKind::Join | WaitKind::JoinAny) => "it waits for the end of",
            _ if holder.is_thread => "the lock is probably held by",
            _ => "the lock is held by",
        };
        let does = if holder.progress == Progress::Spins { " that spins" } else { "" };
        // Any of its callers may have the guard.
        let path = path(&holder.frames).unwrap_or_default().replace('\n', "\n  ");
        text += &format!("\n  {what} a {}{does} {path}", holder.kind());
    }
    let locations = holders.iter().chain([actor]).filter_map(Actor::innermost).map(location).collect();
    let is_blocked = actor.progress == Progress::Spins
        || actor.is_in_runtime
        || !actor.has_timeout && actor.wait().is_some_and(|it| it.kind.is_contention());
    Suspect { text, is_blocked, is_strong: *score >= STRONG, locations }
}

fn deadlock(cycle: &[Actor]) -> Option<String> {
    let kind = cycle.first()?.kind();
    let who = match cycle {
        [_] => format!("a {kind} waits for itself"),
        _ if cycle.iter().all(|actor| actor.kind() == kind) => format!("its {kind}s wait for each other"),
        _ => "its threads and tasks wait for each other".to_owned(),
    };
    let mut lines: Vec<String> = cycle.iter().take(MEMBERS).map(one_line).collect();
    lines.extend((cycle.len() > MEMBERS).then(|| format!("and {} more", cycle.len() - MEMBERS)));
    Some(format!("has a deadlock: {who}\n  {}", lines.join("\n  ")))
}

/// The source location of an actor and that of its caller, in one line.
fn one_line(actor: &Actor) -> String {
    path(&actor.frames).unwrap_or_default().lines().take(2).map(str::trim).collect::<Vec<_>>().join(", ")
}

/// The remote functions that a node runs: its name, that of the function, and where the function is.
pub(super) fn running<'a>(
    node: &'a str,
    threads: &'a [Thread],
    functions: &'a Functions,
) -> impl Iterator<Item = (String, String, String)> + 'a {
    // A thread that a function has started may run on when the function has returned.
    let is_called = move |function: &str| functions.in_flight.iter().any(|(of, name)| of == node && name == function);
    let running = move |thread: &Thread| {
        let function = thread.running(&functions.remote)?;
        let runs = is_called(function) || thread.is_in("peer_runtime::node::");
        Some((node.to_owned(), function.to_owned(), path(&thread.frames).filter(|_| runs)?))
    };
    threads.iter().filter_map(running)
}
