//! The groups that stay open between tests under stock libtest, which runs each test by itself.
//!
//! The first test that needs a group opens it. The group closes after all its selected tests have
//! run, and at the latest when the executable exits.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;

use super::hooks::{Hooks, Open, Refusal};
use crate::context::selection::TestFilter;
use crate::declare::Group;
use crate::plan::Branch;

/// All groups that a test has needed. Each comes after the groups around it.
static ALL: Mutex<Vec<Arc<Lasting>>> = Mutex::new(Vec::new());

pub(super) struct Lasting {
    group: &'static Group,
    /// Held while the init hook runs.
    opening: Mutex<()>,
    state: Mutex<GroupState>,
}

#[derive(Default)]
struct GroupState {
    open: Option<Open>,
    /// Why the group did not open, and the test that has reported it.
    refusal: Option<(Refusal, String)>,
    users: usize,
    /// The selected tests that have not run yet.
    remaining: HashSet<String>,
    has_failed: bool,
}

impl Lasting {
    pub(super) fn of(group: &'static Group) -> Arc<Self> {
        let mut all = ALL.lock();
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
        (branch, test): (&Branch, &str),
        hooks: Hooks<'_>,
        open: impl FnOnce() -> Result<Open, Refusal>,
        take: impl FnOnce(&Open),
    ) -> Result<(), Refusal> {
        let _opening = self.opening.lock();
        let mut state = self.state.lock();
        match (&state.refusal, &state.open, branch.owner()) {
            (Some((refusal, first)), _, Some(init)) if refusal.has_failed => {
                return Err(hooks.failed_before(init, first));
            }
            (Some((refusal, _)), ..) => return Err(refusal.clone()),
            (None, Some(open), Some(init)) if open.has_crashed().load(Ordering::Relaxed) => {
                let why = "a node with `PeerDown::Crash` went down earlier in this run; its report \
                           follows at the exit";
                return Err(hooks.refuse(init, Problem::error(why)));
            }
            (None, Some(_), _) => {}
            (None, None, _) => {
                drop(state);
                let opened = open();
                state = self.state.lock();
                state.remaining = TestFilter::own().members(self.group);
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
        state.remaining.remove(test);
    }
}

/// Which groups to close.
#[derive(Clone, Copy)]
pub(crate) enum Due {
    /// Those whose tests have all run.
    Finished,
    /// All that no test is using.
    All,
}

/// Removes the groups that are due. Each comes before the groups around it, with whether one of its
/// tests has failed.
pub(crate) fn take_due(due: Due) -> Vec<(Open, bool)> {
    let mut taken: Vec<(&Group, Open, bool)> = Vec::new();
    for lasting in ALL.lock().iter() {
        let mut state = lasting.state.lock();
        let is_due = || match due {
            Due::Finished => {
                taken
                    .iter()
                    .any(|(outer, ..)| outer.contains(lasting.group.module))
                    || state.remaining.is_empty()
            }
            Due::All => true,
        };
        if state.open.is_some() && state.users == 0 && is_due() {
            let GroupState {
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
