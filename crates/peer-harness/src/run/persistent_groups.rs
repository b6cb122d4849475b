//! The groups that stay open between tests under stock libtest, which runs each test by itself.
//!
//! The first test that needs a group opens it. The group closes after all its selected tests have
//! run, and at the latest when the executable exits.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;

use super::hooks::{GroupNotOpened, GroupUsage, HookRunner, OpenGroup};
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
    refusal: Option<Refusal>,
    /// How many tests are running in the group.
    running_test_count: usize,
    /// The selected tests that have not run yet.
    remaining_tests: HashSet<String>,
    has_failed: bool,
}

/// Why a group did not open.
struct Refusal {
    reason: GroupNotOpened,
    /// The test that tried to open the group, and has reported the init hook.
    first_test: String,
}

impl PersistentGroup {
    pub(super) fn get_or_create(group: &'static Group) -> Arc<Self> {
        let mut groups = PERSISTENT_GROUPS.lock();
        if let Some(known) = groups
            .iter()
            .find(|known| known.group.module == group.module)
        {
            return Arc::clone(known);
        }

        let new = Arc::new(Self {
            group,
            opening: Mutex::new(()),
            state: Mutex::default(),
        });
        groups.push(Arc::clone(&new));
        new
    }

    /// Makes `test` a user of the group until [`leave`](Self::leave). Calls `open_group` if the
    /// group is not open yet, and passes the open group to `on_open`. A group that did not open is
    /// not tried again: it refuses all later tests, as does a group whose node has crashed.
    pub(super) fn enter(
        &self,
        plan: &GroupPlan,
        test: &str,
        hooks: HookRunner<'_>,
        open_group: impl FnOnce() -> Result<OpenGroup, GroupNotOpened>,
        on_open: impl FnOnce(&OpenGroup),
    ) -> Result<(), GroupNotOpened> {
        let _opening = self.opening.lock();
        let mut state = self.state.lock();
        state.check_usable(plan, hooks)?;

        if state.open.is_none() {
            // Release `state` during the init hook, so that `take_groups_to_close` need not wait
            // for it. `opening` still keeps other tests out.
            drop(state);
            let result = open_group();
            state = self.state.lock();

            state.remaining_tests = TestFilter::of_this_process().selected_tests_in(self.group);
            match result {
                Ok(group) => state.open = Some(group),
                Err(reason) => {
                    state.refusal = Some(Refusal {
                        reason: reason.clone(),
                        first_test: test.to_owned(),
                    });
                    return Err(reason);
                }
            }
        }

        state.running_test_count += 1;
        // The group is always open at this point.
        if let Some(group) = &state.open {
            on_open(group);
        }
        Ok(())
    }

    /// Records that `test` has ended. The group stays open until [`take_groups_to_close`] takes it.
    pub(super) fn leave(&self, test: &str, has_failed: bool) {
        let mut state = self.state.lock();
        state.running_test_count -= 1;
        state.has_failed |= has_failed;
        state.remaining_tests.remove(test);
    }
}

impl PersistentGroupState {
    /// Fails if the group did not open for an earlier test, or if one of its nodes has crashed
    /// since. A failure is also reported for the calling test.
    fn check_usable(&self, plan: &GroupPlan, hooks: HookRunner<'_>) -> Result<(), GroupNotOpened> {
        if let Some(refusal) = &self.refusal {
            if refusal.reason.has_failed
                && let Some(hook) = plan.reporting_hook()
            {
                return Err(hooks.report_earlier_failure(hook, &refusal.first_test));
            }
            // The init hook has skipped or never ran, so there is no failure to refer to.
            return Err(refusal.reason.clone());
        }

        if let Some(group) = &self.open
            && let Some(hook) = plan.reporting_hook()
            && group.crash_flag().load(Ordering::Relaxed)
        {
            let text = "a node with `PeerDown::Crash` went down earlier in this run; its report \
                        follows at the exit";
            return Err(hooks.report_init_problem(hook, Problem::error(text)));
        }
        Ok(())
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

/// Takes the open groups that the caller must close. Each comes before the groups around it.
pub(crate) fn take_groups_to_close(selection: GroupsToClose) -> Vec<(OpenGroup, GroupUsage)> {
    let mut to_close = Vec::new();
    let mut closing_groups: Vec<&Group> = Vec::new();

    for persistent in PERSISTENT_GROUPS.lock().iter() {
        let mut state = persistent.state.lock();
        let is_in_closing_group = closing_groups
            .iter()
            .any(|outer| outer.contains(persistent.group.module));
        let is_due = match selection {
            GroupsToClose::Finished => is_in_closing_group || state.remaining_tests.is_empty(),
            GroupsToClose::All => true,
        };
        if !is_due || state.running_test_count > 0 {
            continue;
        }
        let Some(open_group) = state.open.take() else {
            continue;
        };

        // `tests` tells the process of a `shared` hook which tests not to wait for. That matters
        // only under nextest, where no group is persistent.
        let usage = GroupUsage {
            tests: Vec::new(),
            has_failed: state.has_failed,
        };
        *state = PersistentGroupState::default();
        to_close.push((open_group, usage));
        closing_groups.push(persistent.group);
    }

    to_close.reverse();
    to_close
}
