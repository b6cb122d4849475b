//! The commit that a run has tested.

use std::fmt;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revision {
    /// The full hash.
    pub commit: String,
    /// Whether tracked files differ from the commit. `None` if that is unknown.
    pub has_changes: Option<bool>,
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remark = match self.has_changes {
            Some(true) => " with uncommitted changes",
            Some(false) => "",
            None => " (not checked for uncommitted changes)",
        };
        write!(f, "{}{remark}", self.commit)
    }
}
