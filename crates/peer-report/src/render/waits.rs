//! Renders threads and tasks that wait for each other: chains and cycles.

use std::fmt::Write;

use peer_base::diag::hang::{
    ChainEnd, ChainLink, CycleEscape, PartyActivity, ServingChild, WaitChain, WaitCycle, WaitKind,
    WaitParty,
};
use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::format_tenths;

/// The maximum number of cycle members that are shown, and the maximum number of names in a list.
const MEMBERS: usize = 12;
const NAMES: usize = 5;

/// Renders a wait chain: a thread or a task, followed by the threads and tasks that it waits for.
pub(super) fn chain(chain: &WaitChain) -> String {
    let Some(first) = chain.parties.first() else {
        return String::new();
    };
    let (kind, does) = (first.kind(), does(first));
    format!(
        "{} has a {kind} that {does}, {}{}",
        first.node,
        first.trace.format_with_callers(),
        steps(chain, 1)
    )
}

/// Renders the members of a wait chain from index `from` onwards, and then how the chain ends. Each
/// line is preceded by a newline.
pub(super) fn steps(chain: &WaitChain, from: usize) -> String {
    let mut text = String::new();
    for (at, party) in chain.parties.iter().enumerate().skip(from) {
        let (kind, does) = (party.kind(), does(party));
        let is_next_node = chain.parties[..at]
            .last()
            .is_none_or(|before| before.node != party.node);
        let who = if is_next_node {
            format!("a {kind} of {}", party.node)
        } else {
            format!("a {kind}")
        };
        let line = match party
            .link
            .filter(|link| at > 0 || *link == ChainLink::Listener)
        {
            Some(link) => format!("{} {who} that {does}", lead(link)),
            None => format!("{who} {does}"),
        };
        add(&mut text, &line, party);
    }
    let _ = match &chain.end {
        ChainEnd::Unknown
            if chain
                .parties
                .last()
                .is_some_and(|last| last.state == PartyActivity::Waits(Some(WaitKind::Reply))) =>
        {
            write!(
                text,
                "\n  the chain is lost here: no thread or task was found that owes this reply"
            )
        }
        ChainEnd::Unknown | ChainEnd::Cycle | ChainEnd::Socket(_) => Ok(()),
        ChainEnd::Child(it) => write!(text, "\n  the connection leads to {}", child(it)),
        ChainEnd::Unseen(_) if chain.parties.is_empty() => Ok(()),
        ChainEnd::Loop => write!(
            text,
            "\n  the last thread or task waits for one of those above"
        ),
        ChainEnd::Unaccepted(node) => write!(text, "\n  {node} has not accepted the connection"),
        ChainEnd::Unread(node) => write!(
            text,
            "\n  {node} has not read what was sent on the connection"
        ),
        ChainEnd::Unseen(node) => write!(text, "\n  the connection leads to {node}"),
        ChainEnd::NoPermit => {
            write!(text, "\n  no thread or task was found that holds a permit")
        }
        ChainEnd::AnyOf(parties) => {
            text.push_str(
                "\n  the lock's holder is unknown; these threads and tasks refer to the lock \
                 (unordered):",
            );
            for party in parties {
                add(
                    &mut text,
                    &format!("a {} that {}", party.kind(), party.state.verb_phrase()),
                    party,
                );
            }
            Ok(())
        }
    };
    text
}

/// Says what a thread or a task was seen to do. A long computation cannot be told from an endless
/// loop.
fn does(party: &WaitParty) -> String {
    party.computed.map_or_else(
        || party.state.verb_phrase().to_owned(),
        |time| format!("has computed for {}", format_tenths(time)),
    )
}

/// Names the node of a child process, with the titles of its processes.
pub(super) fn child(
    ServingChild {
        node,
        title,
        others,
        ..
    }: &ServingChild,
) -> String {
    let others = Vec::from_iter(others.iter().map(|title| format!("`{title}`")));
    match &others[..] {
        [] => format!("{node}: `{title}`"),
        [other] => format!("{node}: `{title}`; another of its processes is {other}"),
        _ => format!(
            "{node}: `{title}`; others of its processes are {}",
            list(&others)
        ),
    }
}

fn add(text: &mut String, line: &str, party: &WaitParty) {
    let _ = write!(
        text,
        "\n  {line}, {}",
        party.trace.format_with_callers().replace('\n', "\n  ")
    );
}

fn lead(link: ChainLink) -> &'static str {
    match link {
        ChainLink::Holds(WaitKind::FullChannel) => "the receiver is in",
        ChainLink::Holds(WaitKind::Permit) => "a permit is held by",
        ChainLink::Holds(WaitKind::Reply) => "the reply is due from",
        ChainLink::Holds(WaitKind::Join | WaitKind::JoinAny) => "it waits for the end of",
        ChainLink::Holds(_) => "the lock is held by",
        ChainLink::MayHold(WaitKind::Join) => "it probably waits for the end of",
        ChainLink::MayHold(_) => "the lock is probably held by",
        ChainLink::Connection => "the connection leads to",
        ChainLink::Listener => "the connection is not accepted yet; the listener is in",
    }
}

pub(super) fn cycle(cycle: &WaitCycle) -> String {
    let (mut text, is_distributed) = (title(cycle), nodes(cycle).len() > 1);
    let who = |party: &WaitParty| match is_distributed {
        true => format!("a {} of {}", party.kind(), party.node),
        false => format!("a {}", party.kind()),
    };
    for (at, member) in cycle.members.iter().enumerate().take(MEMBERS) {
        let next = &cycle.members[(at + 1) % cycle.members.len()];
        let does = match member.state {
            _ if next.node != member.node => format!("waits for {}", next.node),
            PartyActivity::BlocksRuntime => "waits and blocks its async runtime".to_owned(),
            state => state.verb_phrase().to_owned(),
        };
        add(&mut text, &format!("{} {does}", who(member)), member);
    }
    if cycle.members.len() > MEMBERS {
        let _ = write!(text, "\n  and {} more", cycle.members.len() - MEMBERS);
    }
    for waiter in &cycle.waiters {
        let _ = write!(
            text,
            "\n  {} also waits for such a lock, {}",
            who(waiter),
            waiter.trace.format_location()
        );
    }
    if let Some(age) = cycle.age {
        let _ = write!(
            text,
            "\n  this is the state {} before the failure; it lasted until a client gave up",
            format_tenths(age)
        );
    }
    if cycle.way_out == Some(CycleEscape::Timer) {
        text.push_str("\n  a time-out in the server would end one of these waits");
    }
    text
}

pub(super) fn cycle_in_one_line(cycle: &WaitCycle) -> String {
    let mut places: Vec<String> = Vec::new();
    for location in cycle
        .members
        .iter()
        .filter_map(|member| member.trace.location())
        .map(ToString::to_string)
    {
        if !places.contains(&location) {
            places.push(location);
        }
    }
    if places.is_empty() {
        title(cycle)
    } else {
        format!("{}, at {}", title(cycle), list(&places))
    }
}

fn title(cycle: &WaitCycle) -> String {
    let nodes = nodes(cycle);
    let ([first, others @ ..], [member, ..]) = (&nodes[..], &cycle.members[..]) else {
        return String::new();
    };
    let kind = member.kind();
    let kinds = if cycle.members.iter().all(|it| it.kind() == kind) {
        format!("{kind}s")
    } else {
        "threads and tasks".into()
    };
    // Use the cautious wording "may have" if the cycle might not be a deadlock. That is the case if
    // something other than a timer could end the cycle, and the cycle blocks no known request.
    let what = if cycle.way_out == Some(CycleEscape::Other) && !cycle.holds_up_request {
        "may have"
    } else {
        "has"
    };
    match (others, cycle.members.len(), member.state) {
        ([_, ..], ..) => format!(
            "{first} {what} a deadlock with {}: their {kinds} wait for each other",
            list(others)
        ),
        (_, 1, PartyActivity::Waits(Some(WaitKind::Permit))) => {
            format!(
                "{first} {what} a deadlock: the {kinds} that hold the permits of a semaphore wait \
                 for one more permit"
            )
        }
        (_, 1, _) => format!("{first} {what} a deadlock: a {kind} waits for itself"),
        _ => format!("{first} {what} a deadlock: its {kinds} wait for each other"),
    }
}

/// The nodes that take part in a cycle, without duplicates.
fn nodes(cycle: &WaitCycle) -> Vec<&NodeId> {
    let mut nodes = Vec::new();
    for member in &cycle.members {
        if !nodes.contains(&&member.node) {
            nodes.push(&member.node);
        }
    }
    nodes
}

/// Formats a list as `a, b and c`.
pub(super) fn list(all: &[impl ToString]) -> String {
    let mut names: Vec<String> = all.iter().take(NAMES).map(ToString::to_string).collect();
    names.extend((all.len() > NAMES).then(|| format!("{} more", all.len() - NAMES)));
    match names.split_last() {
        Some((last, rest @ [_, ..])) => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}
