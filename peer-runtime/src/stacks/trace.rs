//! Where a thread or a task is in the user's code.

use crate::diag::location::Location;

/// The user's frames of a thread or a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Trace {
    /// The short name of what the innermost frame has called, such as `Mutex::lock`.
    pub(crate) callee: Option<String>,
    /// Innermost first.
    pub(crate) frames: Vec<UserFrame>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UserFrame {
    /// Its path if there is no location, and otherwise its short name.
    pub(crate) function: String,
    pub(crate) location: Option<Location>,
}

impl Trace {
    /// The innermost location.
    pub(crate) fn location(&self) -> Option<&Location> {
        self.frames.first()?.location.as_ref()
    }

    /// Says where the user's code is, and what it has called: ``at src/kv.rs:7:5 in `Mutex::lock` ``.
    pub(crate) fn place(&self) -> String {
        let at = match self.frames.first() {
            Some(UserFrame { location: Some(location), .. }) => format!("at {location}"),
            Some(UserFrame { function, .. }) => format!("at `{function}`"),
            None => "in a library".to_owned(),
        };
        self.callee.iter().fold(at, |at, callee| format!("{at} in `{callee}`"))
    }

    /// Like [`place`](Self::place), with a further line for each caller.
    pub(crate) fn path(&self) -> String {
        self.frames.iter().skip(1).fold(self.place(), |text, UserFrame { function, location }| match location {
            Some(location) if function.is_empty() => format!("{text}\n  from {location}"),
            Some(location) => format!("{text}\n  from {location} (`{function}`)"),
            None => format!("{text}\n  from `{function}`"),
        })
    }
}
