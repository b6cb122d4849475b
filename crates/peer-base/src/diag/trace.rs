//! Where a thread or a task is in the user's code.

use serde::{Deserialize, Serialize};

use crate::diag::location::Location;

/// The stack frames of a thread or task that belong to user code.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UserTrace {
    /// The short name of the function that the innermost user frame called, such as `Mutex::lock`.
    pub callee: Option<String>,
    /// The user frames, innermost first.
    pub frames: Vec<UserFrame>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UserFrame {
    /// The function's short name, or its full path if the frame has no source location.
    pub function: String,
    pub location: Option<Location>,
}

impl UserTrace {
    /// Returns the source location of the innermost frame.
    pub fn location(&self) -> Option<&Location> {
        self.frames.first()?.location.as_ref()
    }

    /// Formats the innermost user frame and the function that it called:
    /// ``at src/kv.rs:7:5 in `Mutex::lock` ``.
    pub fn format_location(&self) -> String {
        let position = match self.frames.first() {
            Some(UserFrame {
                location: Some(location),
                ..
            }) => format!("at {location}"),
            Some(UserFrame { function, .. }) => format!("at `{function}`"),
            None => "in a library".to_owned(),
        };

        match &self.callee {
            Some(callee) => format!("{position} in `{callee}`"),
            None => position,
        }
    }

    /// Like [`Self::format_location`], with a further line for each caller.
    pub fn format_with_callers(&self) -> String {
        let mut text = self.format_location();
        for UserFrame { function, location } in self.frames.iter().skip(1) {
            let line = match location {
                Some(location) if function.is_empty() => format!("\n  from {location}"),
                Some(location) => format!("\n  from {location} (`{function}`)"),
                None => format!("\n  from `{function}`"),
            };
            text.push_str(&line);
        }
        text
    }
}
