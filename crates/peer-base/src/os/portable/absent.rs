//! Stubs for the features that POSIX does not provide. The user guide's page on platforms lists the
//! consequences.

use std::ffi::{CStr, CString};
use std::os::fd::{BorrowedFd, OwnedFd};

use crate::os::stack_copy::ProcessCopy;
use crate::util::timeouts::Deadline;

// There are no crash handlers. The exit status still reports a crash.

pub fn report_stack_overflow() {}
pub fn watch_this_thread() {}
pub fn announce_crashes(_: BorrowedFd<'static>) {}
pub fn crash_is_seen() {}
pub fn expect_exit() {}
pub fn catch_crashes() {}
pub fn save_last_words(_: CString, _: &'static OwnedFd) {}

/// A new thread does not learn which thread has started it.
pub fn on_spawn(_: fn() -> Option<crate::util::threads::Prologue>) {}

// These functions only tune optional settings, so the stubs do nothing.

pub fn set_process_name(_: &CStr) {}
pub fn set_session_priority(_: i32) {}
pub fn acknowledge(_: &OwnedFd) {}

// These functions only provide optional information, so the stubs return a neutral value.

pub fn dies_with_parent() -> bool {
    false
}

#[derive(Debug)]
pub struct MainThread;

impl MainThread {
    pub fn now() -> Self {
        Self
    }

    pub fn has_waited_since(&self) -> bool {
        true
    }
}

pub fn copy_process(_: Deadline) -> Option<ProcessCopy> {
    None
}

pub fn has_unseen_crash() -> bool {
    false
}
