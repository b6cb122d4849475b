//! The name under which errors and reports show a call.

use std::fmt;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub struct CallName {
    /// The path of the function that runs in the node. Reports look for this path in the node's stacks.
    pub function: Arc<str>,
    /// The rank that the call runs, if `function` is the body of an `everywhere` test.
    pub rank: Option<usize>,
}

impl CallName {
    pub fn of(function: impl Into<Arc<str>>) -> Self {
        Self { function: function.into(), rank: None }
    }

    /// Returns the name as it is displayed. This allocates only for the call of a rank.
    pub(crate) fn shown(&self) -> Arc<str> {
        if self.rank.is_some() { self.to_string().into() } else { Arc::clone(&self.function) }
    }
}

impl fmt::Display for CallName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.function)?;
        self.rank.map_or(Ok(()), |rank| write!(f, " (rank {rank})"))
    }
}
