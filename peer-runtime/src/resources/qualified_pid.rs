//! Names a process in a directory that several containers may share.

use std::fmt;

use crate::os::processes::{self, ProcessTableEntry};

/// A pid together with the pid namespace in which it is valid. In any other namespace, the pid
/// alone would name another process, or none.
///
/// Its text is `4711` in the machine's initial namespace, and otherwise like `4711_f000014e`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QualifiedPid {
    pid: u32,
    namespace: Option<u64>,
}

impl QualifiedPid {
    /// Qualifies a pid of this process's namespace.
    pub fn new(pid: u32) -> Self {
        Self {
            pid,
            namespace: processes::pid_namespace(),
        }
    }

    /// Whether the process is known to be gone. That is never known in another namespace.
    pub fn has_ended(self) -> bool {
        self.namespace == processes::pid_namespace() && ProcessTableEntry::read(self.pid).is_none()
    }

    /// Accepts only the exact text of a qualified pid, and no name that a user has extended.
    pub fn parse(text: &str) -> Option<Self> {
        let (pid, namespace) = match text.split_once('_') {
            Some((pid, namespace)) => (pid, Some(u64::from_str_radix(namespace, 16).ok()?)),
            None => (text, None),
        };
        let parsed = Self {
            pid: pid.parse().ok()?,
            namespace,
        };
        (parsed.to_string() == text).then_some(parsed)
    }
}

impl fmt::Display for QualifiedPid {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.namespace {
            Some(namespace) => write!(formatter, "{}_{namespace:08x}", self.pid),
            None => write!(formatter, "{}", self.pid),
        }
    }
}
