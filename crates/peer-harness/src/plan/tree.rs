//! The tree of groups, with their hooks and tests, in source order.

use peer_base::util::sort;
use peer_node::protocol::registry::SourceLocation;

use crate::declare::{self, GROUPS, Group, HOOKS, Hook, Moment, Test};

/// A group and everything in it. The root of the tree is the suite, which contains everything that
/// will run.
pub(crate) struct GroupPlan {
    pub(crate) group: &'static Group,
    pub(crate) init: Option<&'static Hook>,
    pub(crate) end: Option<&'static Hook>,
    pub(crate) init_case: Option<&'static Hook>,
    pub(crate) end_case: Option<&'static Hook>,
    pub(crate) items: Vec<PlanItem>,
}

/// A test or a group inside a group.
pub(crate) enum PlanItem {
    Test(&'static Test),
    Group(GroupPlan),
}

impl GroupPlan {
    /// Builds a suite that contains only `tests`, with their groups and hooks.
    pub(crate) fn suite(tests: &[&'static Test]) -> Self {
        let mut suite = Self::new(Group::suite());
        for test in tests {
            let mut branch = &mut suite;
            for group in enclosing_groups(test) {
                branch = branch.get_or_insert_group(group);
            }
            branch.items.push(PlanItem::Test(test));
        }
        suite.sort();
        suite
    }

    /// Builds a plan that has only `test`, without any hook.
    pub(crate) fn without_hooks(test: &'static Test) -> Self {
        let items = vec![PlanItem::Test(test)];
        Self {
            group: &Group::DEFAULT,
            init: None,
            end: None,
            init_case: None,
            end_case: None,
            items,
        }
    }

    fn new(group: &'static Group) -> Self {
        let find = |moment: Moment| {
            HOOKS
                .iter()
                .find(|hook| hook.moment == moment && hook.group_module() == group.module)
        };
        let [init, end] = group.hook_moments().map(find);
        let [init_case, end_case] = [Moment::InitPerTestcase, Moment::EndPerTestcase].map(find);
        Self {
            group,
            init,
            end,
            init_case,
            end_case,
            items: Vec::new(),
        }
    }

    fn get_or_insert_group(&mut self, group: &'static Group) -> &mut Self {
        let is_it = |item: &PlanItem| matches!(item, PlanItem::Group(inner) if inner.group.module == group.module);
        let at = self.items.iter().position(is_it).unwrap_or_else(|| {
            self.items.push(PlanItem::Group(Self::new(group)));
            self.items.len() - 1
        });
        match &mut self.items[at] {
            PlanItem::Group(inner) => inner,
            PlanItem::Test(_) => unreachable!("the index always points to a group"),
        }
    }

    fn sort(&mut self) {
        for item in &mut self.items {
            if let PlanItem::Group(inner) = item {
                inner.sort();
            }
        }
        sort::by_key(&mut self.items, PlanItem::place);
    }

    /// All tests in this group and its nested groups, in order.
    pub(crate) fn tests(&self) -> Vec<&'static Test> {
        let tests = self.items.iter().flat_map(|item| match item {
            PlanItem::Test(test) => vec![*test],
            PlanItem::Group(inner) => inner.tests(),
        });
        tests.collect()
    }

    /// The group's path within the crate. Empty for the suite.
    pub(crate) fn name(&self) -> &'static str {
        self.group
            .module
            .split_once("::")
            .map_or(self.group.module, |(_, module)| module)
    }

    /// The init hook, or the end hook if there is no init hook. Reports list the group's peers and
    /// problems under the name of this hook.
    pub(crate) fn reporting_hook(&self) -> Option<&'static Hook> {
        self.init.or(self.end)
    }

    /// Whether the predicate `holds` is true for this group or for any group nested in it.
    pub(crate) fn any_group(&self, holds: &dyn Fn(&Self) -> bool) -> bool {
        holds(self)
            || self
                .items
                .iter()
                .any(|item| matches!(item, PlanItem::Group(inner) if inner.any_group(holds)))
    }

    /// Whether the init hook runs once for the whole run, in a process of its own.
    pub(crate) fn is_shared(&self) -> bool {
        self.init.is_some_and(|init| init.shared.is_some())
    }

    /// The groups from this one down to the group of the init hook `init`. Empty if no test needs
    /// that hook.
    pub(crate) fn path_to_hook(&self, init: &Hook) -> Vec<&Self> {
        if self.init.is_some_and(|own| std::ptr::eq(own, init)) {
            return vec![self];
        }
        let inner = self.items.iter().filter_map(|item| {
            if let PlanItem::Group(inner) = item {
                Some(inner)
            } else {
                None
            }
        });
        let found = inner
            .map(|inner| inner.path_to_hook(init))
            .find(|path| !path.is_empty());
        found
            .map(|path| [vec![self], path].concat())
            .unwrap_or_default()
    }
}

impl PlanItem {
    fn place(&self) -> SourceLocation {
        match self {
            Self::Test(test) => test.place,
            Self::Group(branch) => branch.group.place,
        }
    }
}

/// How many tests run before `test` in the outermost `sequence` group that contains it. Ignored
/// tests do not count.
pub(crate) fn position_in_sequence(test: &Test) -> usize {
    let Some(sequence) = enclosing_groups(test)
        .into_iter()
        .find(|group| group.sequence)
    else {
        return 0;
    };
    let before = declare::all_tests()
        .into_iter()
        .take_while(|other| !std::ptr::eq(*other, test));
    before
        .filter(|other| other.ignore.is_none() && sequence.contains(other.module))
        .count()
}

/// The groups around a test, outermost first.
fn enclosing_groups(test: &Test) -> Vec<&'static Group> {
    let mut around: Vec<_> = GROUPS
        .iter()
        .filter(|group| !group.module.is_empty() && group.contains(test.module))
        .collect();
    sort::by_key(&mut around, |group| group.module.len());
    around
}
