//! The tree of groups, with their hooks and tests, in source order.

use peer_base::util::sort;
use peer_node::protocol::registry::SourceLocation;

use crate::declare::{self, GROUPS, Group, HOOKS, Hook, Moment, Test};

/// A group and everything in it. The root of the tree is the suite, which contains everything that will run.
pub(crate) struct Branch {
    pub(crate) group: &'static Group,
    pub(crate) init: Option<&'static Hook>,
    pub(crate) end: Option<&'static Hook>,
    pub(crate) init_case: Option<&'static Hook>,
    pub(crate) end_case: Option<&'static Hook>,
    pub(crate) items: Vec<Item>,
}

/// A test or a group inside a group.
pub(crate) enum Item {
    Test(&'static Test),
    Group(Branch),
}

impl Branch {
    /// Builds a suite that contains only `tests`, with their groups and hooks.
    pub(crate) fn suite(tests: &[&'static Test]) -> Self {
        let mut suite = Self::new(Group::suite());
        for test in tests {
            let mut branch = &mut suite;
            for group in around(test) {
                branch = branch.enter(group);
            }
            branch.items.push(Item::Test(test));
        }
        suite.sort();
        suite
    }

    fn new(group: &'static Group) -> Self {
        let find = |moment: Moment| {
            HOOKS.iter().find(|hook| hook.moment == moment && (moment.is_of_suite() || hook.module == group.module))
        };
        let [init, end] = group.moments().map(find);
        let [init_case, end_case] = [Moment::InitPerTestcase, Moment::EndPerTestcase].map(find);
        Self { group, init, end, init_case, end_case, items: Vec::new() }
    }

    fn enter(&mut self, group: &'static Group) -> &mut Self {
        let is_it = |item: &Item| matches!(item, Item::Group(inner) if inner.group.module == group.module);
        let at = self.items.iter().position(is_it).unwrap_or_else(|| {
            self.items.push(Item::Group(Self::new(group)));
            self.items.len() - 1
        });
        match &mut self.items[at] {
            Item::Group(inner) => inner,
            Item::Test(_) => unreachable!("the index always points to a group"),
        }
    }

    fn sort(&mut self) {
        for item in &mut self.items {
            if let Item::Group(inner) = item {
                inner.sort();
            }
        }
        sort::by_key(&mut self.items, Item::place);
    }

    /// All tests in this group and its nested groups, in order.
    pub(crate) fn tests(&self) -> Vec<&'static Test> {
        let tests = self.items.iter().flat_map(|item| match item {
            Item::Test(test) => vec![*test],
            Item::Group(inner) => inner.tests(),
        });
        tests.collect()
    }

    /// The group's path within the crate. Empty for the suite.
    pub(crate) fn name(&self) -> &'static str {
        self.group.module.split_once("::").map_or(self.group.module, |(_, module)| module)
    }

    /// The init hook, or the end hook if there is no init hook. Reports list the group's peers and problems under the
    /// name of this hook.
    pub(crate) fn owner(&self) -> Option<&'static Hook> {
        self.init.or(self.end)
    }

    /// Whether the predicate `holds` is true for this group or for any group nested in it.
    pub(crate) fn any(&self, holds: &dyn Fn(&Self) -> bool) -> bool {
        holds(self) || self.items.iter().any(|item| matches!(item, Item::Group(inner) if inner.any(holds)))
    }

    /// Whether the group is a sequence or has hooks. Stock libtest supports neither.
    pub(crate) fn needs_plan(&self) -> bool {
        self.group.sequence || [self.init, self.end, self.init_case, self.end_case].iter().any(Option::is_some)
    }
}

impl Item {
    fn place(&self) -> SourceLocation {
        match self {
            Self::Test(test) => test.place,
            Self::Group(branch) => branch.group.place,
        }
    }
}

/// How many tests run before `test` in the outermost `sequence` group that contains it. Ignored tests do not count.
pub(crate) fn before_in_sequence(test: &Test) -> usize {
    let Some(sequence) = around(test).into_iter().find(|group| group.sequence) else { return 0 };
    let before = declare::tests().into_iter().take_while(|other| !std::ptr::eq(*other, test));
    before.filter(|other| other.ignore.is_none() && is_in(other.module, sequence.module)).count()
}

/// The groups around a test, outermost first.
fn around(test: &Test) -> Vec<&'static Group> {
    let mut around: Vec<_> = GROUPS.iter().filter(|group| is_in(test.module, group.module)).collect();
    sort::by_key(&mut around, |group| group.module.len());
    around
}

fn is_in(module: &str, group: &str) -> bool {
    module.strip_prefix(group).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}
