//! Validates the declarations. Rejects misplaced hooks, a group `weight` without an init hook, and
//! fixture parameters that no init hook provides.

use peer_base::util::sort;
use peer_node::protocol::registry::SourceLocation;
use peer_runtime::scope::Nodes;

use super::tree::{GroupPlan, PlanItem};
use crate::declare::{GROUPS, HOOKS, Hook, Kind, Rank, Requirement, TestStatus};

/// Returns an error message for each mistake in the declarations. `suite` must contain all tests,
/// without any filter applied.
pub(crate) fn declaration_errors(suite: &GroupPlan) -> Vec<String> {
    let mut problems = Vec::new();
    check_hook_placement(&mut problems);
    check_branch(suite, &[], &[], &mut problems);
    check_networks(suite, &mut problems);
    check_shared(suite, &[], false, &mut problems);
    problems
}

/// Rejects what the process of a `shared` init hook cannot have: a network, and the fixtures of
/// other processes. `local` lists those fixtures.
fn check_shared(branch: &GroupPlan, local: &[Kind], has_network: bool, problems: &mut Vec<String>) {
    let (has_network, own) = (
        has_network || branch.group.network,
        branch.init.and_then(Hook::fixture_type),
    );
    let mut inside: Vec<_> = local
        .iter()
        .copied()
        .filter(|kind| own.is_none_or(|own| own.id() != kind.id()))
        .collect();
    if let Some(init) = branch.init.filter(|_| branch.is_shared()) {
        if has_network {
            problems.push(format!(
                "`{}` ({}) is `shared`, so its nodes cannot join a test network: remove `shared` \
                 or `network`",
                init.path(),
                init.place
            ));
        }
        for (hook, local) in [(init, local)]
            .into_iter()
            .chain(branch.end.map(|end| (end, &inside[..])))
        {
            let required = hook
                .requires
                .iter()
                .filter_map(|required| required.fixture_type());
            problems.extend(
                required
                    .filter(|kind| local.iter().any(|it| it.id() == kind.id()))
                    .map(|kind| {
                        format!(
                            "`{}` ({}) runs in the process of a `shared` hook, so it cannot take \
                             `&{kind}`: add `shared` to the hook that returns that fixture",
                            hook.path(),
                            hook.place
                        )
                    }),
            );
        }
    } else {
        inside.extend(own);
    }
    for item in &branch.items {
        if let PlanItem::Group(inner) = item {
            check_shared(inner, &inside, has_network, problems);
        }
    }
}

/// Rejects tests and hooks that take a `Net` parameter but have no network.
fn check_networks(branch: &GroupPlan, problems: &mut Vec<String>) {
    if branch.group.network {
        return;
    }
    let missing =
        |path: String, place: SourceLocation, requires: &[Requirement], attribute: &str| {
            let takes_one = requires
                .iter()
                .any(|required| matches!(required, Requirement::Network));
            takes_one.then(|| {
            format!(
                "`{path}` ({place}) takes a `Net`, but has no network: add `network` to {attribute}"
            )
        })
        };
    for hook in [branch.init, branch.end, branch.init_case, branch.end_case]
        .into_iter()
        .flatten()
    {
        let attribute = if branch.name().is_empty() {
            "`peer::main!`"
        } else {
            "its `#[peer_group]`"
        };
        problems.extend(missing(hook.path(), hook.place, hook.requires, attribute));
    }
    for item in &branch.items {
        match item {
            PlanItem::Test(test) if test.network => {}
            PlanItem::Test(test) => problems.extend(missing(
                test.path(),
                test.place,
                test.requires,
                "its `#[peer_test]`",
            )),
            PlanItem::Group(inner) => check_networks(inner, problems),
        }
    }
}

/// Rejects hooks that are outside any group, and duplicate hooks of the same kind in one group or
/// target.
fn check_hook_placement(problems: &mut Vec<String>) {
    let mut hooks: Vec<&Hook> = HOOKS.iter().collect();
    sort::by_key(&mut hooks, |hook| hook.place);
    for (index, hook) in hooks.iter().enumerate() {
        let (name, place, is_of_suite) = (
            hook.moment.name(),
            hook.place,
            hook.group_module().is_empty(),
        );
        if !is_of_suite && !GROUPS.iter().any(|group| group.module == hook.module) {
            problems.push(format!(
                "`#[{name}]` ({place}) is outside of any group: move it directly into a module \
                 with `#[peer_group]`"
            ));
        }
        let is_same = |other: &&&Hook| {
            other.moment == hook.moment && other.group_module() == hook.group_module()
        };
        if let Some(first) = hooks[..index].iter().find(is_same) {
            let owner = if is_of_suite { "target" } else { "group" };
            problems.push(format!(
                "a {owner} can have only one `#[{name}]`: remove the one at {} or at {place}",
                first.place
            ));
        }
    }
}

/// Checks the weight and the fixture parameters of a group, recursively. `provided` lists the
/// fixtures of the enclosing groups. `per_test` lists the fixtures of their `init_per_testcase`
/// hooks.
fn check_branch(
    branch: &GroupPlan,
    provided: &[Kind],
    per_test: &[Kind],
    problems: &mut Vec<String>,
) {
    let (group, [init, _]) = (branch.group, branch.group.hook_moments());
    if let (Some(weight), None) = (group.weight, branch.init) {
        let whose = match branch.name() {
            "" => format!("`peer::main!(weight = {weight})`"),
            _ => format!("`weight` of the group at {}", group.place),
        };
        problems.push(format!(
            "{whose} reserves capacity for the nodes that the hook `#[{}]` starts, but that hook \
             does not exist: add the hook, or remove `weight`",
            init.name()
        ));
    }
    check_hook(branch.init, provided, problems);
    let provided = [
        provided,
        branch.init.and_then(Hook::fixture_type).as_slice(),
    ]
    .concat();
    check_hook(branch.end, &provided, problems);
    check_hook(
        branch.init_case,
        &[&provided[..], per_test].concat(),
        problems,
    );
    let per_test = [
        per_test,
        branch.init_case.and_then(Hook::fixture_type).as_slice(),
    ]
    .concat();
    let all = [&provided[..], &per_test].concat();
    check_hook(branch.end_case, &all, problems);
    for item in &branch.items {
        match item {
            PlanItem::Test(test) => {
                check_required_fixtures(&test.path(), test.place, test.requires, &all, problems)
            }
            PlanItem::Group(inner) => check_branch(inner, &provided, &per_test, problems),
        }
    }
}

fn check_hook(hook: Option<&Hook>, provided: &[Kind], problems: &mut Vec<String>) {
    if let Some(hook) = hook {
        check_required_fixtures(&hook.path(), hook.place, hook.requires, provided, problems);
    }
}

fn check_required_fixtures(
    path: &str,
    place: SourceLocation,
    required: &[Requirement],
    provided: &[Kind],
    problems: &mut Vec<String>,
) {
    let by_value = [
        (Kind::of::<Nodes>(), "Nodes"),
        (Kind::of::<Rank>(), "Rank"),
        (Kind::of::<TestStatus>(), "TestStatus"),
    ];
    for kind in required
        .iter()
        .filter_map(|required| required.fixture_type())
    {
        let is_kind = |other: &Kind| other.id() == kind.id();
        if provided.iter().any(is_kind) {
            continue;
        }
        if let Some((_, name)) = by_value.iter().find(|(kind, _)| is_kind(kind)) {
            problems.push(format!(
                "`{path}` ({place}) takes `&{name}`: write `{name}`, without `&`"
            ));
            continue;
        }
        let list: Vec<String> = provided.iter().map(|kind| format!("`{kind}`")).collect();
        let there = match &list[..] {
            [] => "add one".to_owned(),
            list => format!("they return {}", list.join(", ")),
        };
        problems.push(format!(
            "`{path}` ({place}) takes `&{kind}`, but no `init` hook above it returns one: {there}"
        ));
    }
}
