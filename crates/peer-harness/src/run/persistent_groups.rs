//! The groups that stay open between tests under stock libtest, which runs each test by itself.
//!
//! The first test that needs a group opens it. The group closes after all its selected tests have
//! run, and at the latest when the executable exits.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;

use super::hooks::{GroupNotOpened, HookRunner, OpenGroup};
use crate::context::selection::TestFilter;
use crate::declare::Group;
use crate::plan::GroupPlan;

/// All groups that a test has needed. Each comes after the groups around it.
static PERSISTENT_GROUPS: Mutex<Vec<Arc<PersistentGroup>>> = Mutex::new(Vec::new());

pub(super) struct PersistentGroup {
    group: &'static Group,
    /// Held while the init hook runs.
    opening: Mutex<()>,
    state: Mutex<PersistentGroupState>,
}

#[derive(Default)]
struct PersistentGroupState {
    open: Option<OpenGroup>,
    /// Why the group did not open, and the test that has reported it.
    refusal: Option<(GroupNotOpened, String)>,
    users: usize,
    /// The selected tests that have not run yet.
    remaining_tests: HashSet<String>,
    has_failed: bool,
}

impl PersistentGroup {
    pub(super) fn get_or_create(group: &'static Group) -> Arc<Self> {
        let mut all = PERSISTENT_GROUPS.lock();
        if let Some(known) = all.iter().find(|it| it.group.module == group.module) {
            return Arc::clone(known);
        }
        let new = Arc::new(Self {
            group,
            opening: Mutex::new(()),
            state: Mutex::default(),
        });
        all.push(Arc::clone(&new));
        new
    }

    /// Lets `test` use the group, which `open` opens if necessary. Passes the open group to `take`.
    pub(super) fn enter(
        &self,
        (branch, test): (&GroupPlan, &str),
        hooks: HookRunner<'_>,
        open: impl FnOnce() -> Result<OpenGroup, GroupNotOpened>,
        take: impl FnOnce(&OpenGroup),
    ) -> Result<(), GroupNotOpened> {
        let _opening = self.opening.lock();
        let mut state = self.state.lock();
        match (&state.refusal, &state.open, branch.reporting_hook()) {
            (Some((refusal, first)), _, Some(init)) if refusal.has_failed => {
                return Err(hooks.report_earlier_failure(init, first));
            }
            (Some((refusal, _)), ..) => return Err(refusal.clone()),
            (None, Some(open), Some(init)) if open.crash_flag().load(Ordering::Relaxed) => {
                let why = "a node with `PeerDown::Crash` went down earlier in this run; its report \
                           follows at the exit";
                return Err(hooks.report_init_problem(init, Problem::error(why)));
            }
            (None, Some(_), _) => {}
            (None, None, _) => {
                drop(state);
                let opened = open();
                state = self.state.lock();
                state.remaining_tests = TestFilter::of_this_process().selected_tests_in(self.group);
                state.open = Some(opened.inspect_err(|refusal| {
                    state.refusal = Some((refusal.clone(), test.to_owned()))
                })?);
            }
        }
        state.users += 1;
        state.open.as_ref().inspect(|open| take(open));
        Ok(())
    }

    pub(super) fn leave(&self, test: &str, has_failed: bool) {
        let mut state = self.state.lock();
        state.users -= 1;
        state.has_failed |= has_failed;
        state.remaining_tests.remove(test);
    }
}

/// Which groups to close.
#[derive(Clone, Copy)]
pub(crate) enum GroupsToClose {
    /// Those whose tests have all run.
    Finished,
    /// All that no test is using.
    All,
}

/// Removes the groups that are due. Each comes before the groups around it, with whether one of its
/// tests has failed.
pub(crate) fn take_groups_to_close(due: GroupsToClose) -> Vec<(OpenGroup, bool)> {
    let mut taken: Vec<(&Group, OpenGroup, bool)> = Vec::new();
    for lasting in PERSISTENT_GROUPS.lock().iter() {
        let mut state = lasting.state.lock();
        let is_due = || match due {
            GroupsToClose::Finished => {
                taken
                    .iter()
                    .any(|(outer, ..)| outer.contains(lasting.group.module))
                    || state.remaining_tests.is_empty()
            }
            GroupsToClose::All => true,
        };
        if state.open.is_some() && state.users == 0 && is_due() {
            let PersistentGroupState {
                open, has_failed, ..
            } = std::mem::take(&mut *state);
            taken.extend(open.map(|open| (lasting.group, open, has_failed)));
        }
    }
    taken
        .into_iter()
        .rev()
        .map(|(_, open, has_failed)| (open, has_failed))
        .collect()
}
