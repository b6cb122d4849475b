//! Pauses a child with all its descendants, and resumes them.

use std::io;

use peer_base::util::timeouts::{Deadline, PAUSE_TIMEOUT};
use rustix::io::Errno;
use rustix::process::Signal;

use super::{Supervisor, event_message};
use crate::os::process_tag::ProcessTag;
use crate::os::tree;
use crate::os::tree::FoundProcess;
use crate::wire::ProcessEvent;

impl Supervisor {
    pub(in crate::keeper) fn pause(&mut self, tag: ProcessTag, turn: u32) {
        if let Some(child) = self.children.get_mut(&tag) {
            child.pausing = Some((Deadline::after(PAUSE_TIMEOUT), turn));
        }
    }

    pub(in crate::keeper) fn resume(&mut self, tag: ProcessTag, turn: u32) -> io::Result<()> {
        let found = self.find_subtree(tag);
        let Some(child) = self.children.get_mut(&tag) else {
            return Ok(());
        };
        child.pausing = None;
        let mut errno = None;
        for FoundProcess { stat: seen, .. } in found {
            if child.paused.contains(&(seen.pid, seen.start_time))
                && let Err(error) = tree::signal(&seen, Signal::CONT)
                && error.raw_os_error() != Some(Errno::SRCH.raw_os_error())
            {
                errno = error.raw_os_error();
            }
        }
        child.paused.clear();
        self.socket
            .send(&event_message(tag, ProcessEvent::Paused { turn, errno }))
    }

    /// Stops the child's processes that are still running, and answers the origin once all of them
    /// are stopped.
    pub(super) fn continue_pausing(&mut self, tag: ProcessTag) -> io::Result<()> {
        let found = self.find_subtree(tag);
        let Some(child) = self.children.get_mut(&tag) else {
            return Ok(());
        };
        let Some((deadline, turn)) = child.pausing else {
            return Ok(());
        };
        let mut errno = None;
        let mut still = true;
        for FoundProcess { stat: seen, .. } in &found {
            let known = child.paused.contains(&(seen.pid, seen.start_time));
            // Do not record a process that was already stopped by someone else, because it must
            // stay stopped after a resume.
            let is_still = if known {
                seen.are_all_threads_stopped()
            } else {
                seen.is_stopped()
            };
            if is_still {
                continue;
            }
            still = false;
            child.paused.insert((seen.pid, seen.start_time));
            if let Err(error) = tree::signal(seen, Signal::STOP) {
                let gone = error.raw_os_error() == Some(Errno::SRCH.raw_os_error());
                errno = errno.or(error.raw_os_error().filter(|_| !gone));
            }
        }
        if !still && errno.is_none() && deadline.remaining().is_zero() {
            errno = Some(Errno::TIMEDOUT.raw_os_error());
        }
        if still || errno.is_some() {
            child.pausing = None;
            self.socket
                .send(&event_message(tag, ProcessEvent::Paused { turn, errno }))?;
        }
        Ok(())
    }
}
