//! Renders threads and tasks that wait for each other: chains and cycles.

use std::fmt::Write;

use peer_base::diag::hang::{Activity, Chain, Child, Cycle, End, Link, Party, WaitKind, WayOut};
use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::tenths;

/// The maximum number of cycle members that are shown, and the maximum number of names in a list.
const MEMBERS: usize = 12;
const NAMES: usize = 5;

/// Renders a wait chain: a thread or a task, followed by the threads and tasks that it waits for.
pub(super) fn chain(chain: &Chain) -> String {
    let Some(first) = chain.parties.first() else {
        return String::new();
    };
    let (kind, does) = (first.kind(), does(first));
    format!(
        "{} has a {kind} that {does}, {}{}",
        first.node,
        first.trace.path(),
        steps(chain, 1)
    )
}

/// Renders the members of a wait chain from index `from` onwards, and then how the chain ends. Each
/// line is preceded by a newline.
pub(super) fn steps(chain: &Chain, from: usize) -> String {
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
        let line = match party.link.filter(|link| at > 0 || *link == Link::Listener) {
            Some(link) => format!("{} {who} that {does}", lead(link)),
            None => format!("{who} {does}"),
        };
        add(&mut text, &line, party);
    }
    let _ = match &chain.end {
        End::Unknown
            if chain
                .parties
                .last()
                .is_some_and(|last| last.state == Activity::Waits(Some(WaitKind::Reply))) =>
        {
            write!(
                text,
                "\n  the chain is lost here: no thread or task was found that owes this reply"
            )
        }
        End::Unknown | End::Cycle | End::Socket(_) => Ok(()),
        End::Child(it) => write!(text, "\n  the connection leads to {}", child(it)),
        End::Unseen(_) if chain.parties.is_empty() => Ok(()),
        End::Loop => write!(
            text,
            "\n  the last thread or task waits for one of those above"
        ),
        End::Unaccepted(node) => write!(text, "\n  {node} has not accepted the connection"),
        End::Unread(node) => write!(
            text,
            "\n  {node} has not read what was sent on the connection"
        ),
        End::Unseen(node) => write!(text, "\n  the connection leads to {node}"),
        End::NoPermit => {
            write!(text, "\n  no thread or task was found that holds a permit")
        }
        End::AnyOf(parties) => {
            text.push_str(
                "\n  the lock's holder is unknown; these threads and tasks refer to the lock \
                 (unordered):",
            );
            for party in parties {
                add(
                    &mut text,
                    &format!("a {} that {}", party.kind(), party.state.words()),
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
fn does(party: &Party) -> String {
    party.computed.map_or_else(
        || party.state.words().to_owned(),
        |time| format!("has computed for {}", tenths(time)),
    )
}

/// Names the node of a child process, with the titles of its processes.
pub(super) fn child(
    Child {
        node,
        title,
        others,
        ..
    }: &Child,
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

fn add(text: &mut String, line: &str, party: &Party) {
    let _ = write!(
        text,
        "\n  {line}, {}",
        party.trace.path().replace('\n', "\n  ")
    );
}

fn lead(link: Link) -> &'static str {
    match link {
        Link::Holds(WaitKind::FullChannel) => "the receiver is in",
        Link::Holds(WaitKind::Permit) => "a permit is held by",
        Link::Holds(WaitKind::Reply) => "the reply is due from",
        Link::Holds(WaitKind::Join | WaitKind::JoinAny) => "it waits for the end of",
        Link::Holds(_) => "the lock is held by",
        Link::MayHold(WaitKind::Join) => "it probably waits for the end of",
        Link::MayHold(_) => "the lock is probably held by",
        Link::Connection => "the connection leads to",
        Link::Listener => "the connection is not accepted yet; the listener is in",
    }
}

pub(super) fn cycle(cycle: &Cycle) -> String {
    let (mut text, is_distributed) = (title(cycle), nodes(cycle).len() > 1);
    let who = |party: &Party| match is_distributed {
        true => format!("a {} of {}", party.kind(), party.node),
        false => format!("a {}", party.kind()),
    };
    for (at, member) in cycle.members.iter().enumerate().take(MEMBERS) {
        let next = &cycle.members[(at + 1) % cycle.members.len()];
        let does = match member.state {
            _ if next.node != member.node => format!("waits for {}", next.node),
            Activity::BlocksRuntime => "waits and blocks its async runtime".to_owned(),
            state => state.words().to_owned(),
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
            waiter.trace.place()
        );
    }
    if let Some(age) = cycle.age {
        let _ = write!(
            text,
            "\n  this is the state {} before the failure; it lasted until a client gave up",
            tenths(age)
        );
    }
    if cycle.way_out == Some(WayOut::Timer) {
        text.push_str("\n  a time-out in the server would end one of these waits");
    }
    text
}

pub(super) fn cycle_in_one_line(cycle: &Cycle) -> String {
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

fn title(cycle: &Cycle) -> String {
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
    let what = if cycle.way_out == Some(WayOut::Other) && !cycle.holds_up_request {
        "may have"
    } else {
        "has"
    };
    match (others, cycle.members.len(), member.state) {
        ([_, ..], ..) => format!(
            "{first} {what} a deadlock with {}: their {kinds} wait for each other",
            list(others)
        ),
        (_, 1, Activity::Waits(Some(WaitKind::Permit))) => {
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
fn nodes(cycle: &Cycle) -> Vec<&NodeId> {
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
