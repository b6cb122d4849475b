//! Pauses a child with all its descendants, and resumes them.

use std::io;

use peer_base::util::timeouts::{Deadline, PAUSE_TIMEOUT};
use rustix::io::Errno;
use rustix::process::Signal;

use super::{PendingPause, Supervisor, event_message};
use crate::os::process_tag::ProcessTag;
use crate::os::tree;
use crate::os::tree::FoundProcess;
use crate::wire::ProcessEvent;

impl Supervisor {
    /// Begins a pause, which [`continue_pausing`](Self::continue_pausing) carries out.
    pub(in crate::keeper) fn pause(&mut self, tag: ProcessTag, turn: u32) {
        if let Some(child) = self.children.get_mut(&tag) {
            child.pausing = Some(PendingPause {
                deadline: Deadline::after(PAUSE_TIMEOUT),
                turn,
            });
        }
    }

    pub(in crate::keeper) fn resume(&mut self, tag: ProcessTag, turn: u32) -> io::Result<()> {
        let subtree = self.find_subtree(tag);
        let Some(child) = self.children.get_mut(&tag) else {
            return Ok(());
        };
        child.pausing = None;

        let mut errno = None;
        for process in &subtree {
            if !child.paused.contains(&process.key()) {
                continue;
            }
            if let Err(error) = signal_unless_gone(process, Signal::CONT) {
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
        let subtree = self.find_subtree(tag);
        let Some(child) = self.children.get_mut(&tag) else {
            return Ok(());
        };
        let Some(PendingPause { deadline, turn }) = child.pausing else {
            return Ok(());
        };

        let mut errno = None;
        let mut are_all_stopped = true;
        for process in &subtree {
            // Do not record a process that was already stopped by someone else, because it must
            // stay stopped after a resume.
            let is_stopped = if child.paused.contains(&process.key()) {
                process.stat.are_all_threads_stopped()
            } else {
                process.stat.is_stopped()
            };
            if is_stopped {
                continue;
            }

            are_all_stopped = false;
            child.paused.insert(process.key());
            if let Err(error) = signal_unless_gone(process, Signal::STOP) {
                errno = errno.or(error.raw_os_error());
            }
        }

        if !are_all_stopped && errno.is_none() && deadline.remaining().is_zero() {
            errno = Some(Errno::TIMEDOUT.raw_os_error());
        }
        if are_all_stopped || errno.is_some() {
            child.pausing = None;
            self.socket
                .send(&event_message(tag, ProcessEvent::Paused { turn, errno }))?;
        }
        Ok(())
    }
}

/// Signals a process. It is not an error if the process has exited.
fn signal_unless_gone(process: &FoundProcess, signal: Signal) -> io::Result<()> {
    match tree::signal(&process.stat, signal) {
        Err(error) if error.raw_os_error() == Some(Errno::SRCH.raw_os_error()) => Ok(()),
        result => result,
    }
}
