//! What the feature `stacks` adds.

mod actor;
mod budget;
mod chains;
mod connections;
mod exchange;
mod findings;
#[cfg(fuzzing)]
pub(crate) mod garbage;
mod graph;
mod handler;
mod holders;
mod inspect;
mod listing;
mod looks;
mod memory;
mod missing;
mod module;
mod movement;
mod names;
mod place;
mod progress;
mod requests;
mod running;
mod sample;
mod sampled;
mod sections;
mod sockets;
mod symbols;
mod tasks;
mod thread;
mod unanswered;
mod units;
mod unwind;

use std::sync::Arc;
use std::time::{Duration, Instant};

pub(crate) use handler::{Handler, InHandler, in_handler};
use names::Lines;
use progress::Baseline;
pub(crate) use sample::Sample;
use sample::{Copied, ThreadSample};
use sampled::{Node, Sampled};
pub(crate) use unanswered::Watch;

use super::hang::Hang;
use super::view::{Functions, NodeStacks};
use crate::api::codec;
use crate::diag::crash_report::CrashReport;
use crate::diag::location::Location;
use crate::diag::node_id::NodeId;
use crate::diag::stack_frame::StackFrame;
use crate::os;
use crate::os::crash_notice::CrashNotice;
use crate::util::timeouts::{Deadline, STOPPED};

/// How long the origin may read the tasks of all nodes of a failed test. It fits into the grace period of an interrupt.
const TASK_SCAN: Duration = Duration::from_secs(6);

/// The stacks of several nodes at one moment.
#[derive(Clone, Default)]
pub(crate) struct Stacks(Arc<Sampled>);

impl Stacks {
    /// Samples the processes of these nodes, which have a pid if they run on this machine. For one that does not, or that
    /// the kernel refuses to trace, `ask` returns its [`copied`]. Leaves out the nodes that do not answer either.
    pub(crate) fn of(nodes: Vec<(NodeId, Option<u32>)>, ask: impl Fn(&str) -> Vec<u8>) -> Self {
        let pids: Vec<Option<u32>> = nodes.iter().map(|(_, pid)| *pid).collect();
        let unchanged = unanswered::unchanged(&pids.iter().flatten().copied().collect::<Vec<_>>());
        let samples = nodes.into_iter().zip(sample::of_all(&pids)).filter_map(|((id, pid), traced)| {
            let baseline =
                pid.filter(|_| traced.is_some()).map(|pid| Baseline::take(pid, &unchanged)).unwrap_or_default();
            let copied = || {
                let copied: Copied = codec::from_postcard(&ask(&id.name)).ok()?;
                match pid {
                    Some(pid) => Sample::copied(pid, copied.threads).ok(),
                    None => Sample::elsewhere(copied).ok(),
                }
            };
            let sample = traced.or_else(copied)?;
            Some(Node { id, pid, sample, baseline })
        });
        Self(Arc::new(Sampled::new(samples.collect())))
    }

    /// Reads the tasks of the nodes, which must still run, and follows their waits. An interrupt leaves less time.
    pub(crate) fn inspect(&self, failed_at: Instant, is_interrupted: bool, functions: &Functions) {
        self.0.inspect(failed_at, if is_interrupted { TASK_SCAN / 3 } else { TASK_SCAN }, functions);
    }

    /// What may keep the nodes from answering.
    pub(crate) fn hang(&self) -> Hang {
        self.0.found.get().map(|found| found.hang.clone()).unwrap_or_default()
    }

    /// The connections of this process to the nodes.
    #[cfg(feature = "harness")]
    pub(crate) fn connections(&self) -> &[super::view::Connection] {
        self.0.found.get().map_or(&[], |found| &found.connections)
    }

    /// The remote functions that the nodes run: the node, the function, and where it is.
    pub(crate) fn running(&self, functions: &Functions) -> Vec<(String, String, String)> {
        self.0.threads().flat_map(|(node, threads)| running::running(&node.id.name, threads, functions)).collect()
    }

    /// The threads and tasks of each node.
    pub(crate) fn nodes(&self) -> Vec<NodeStacks> {
        self.0.found.get().map(|found| found.nodes.clone()).unwrap_or_default()
    }

    /// The directory in which the program of a node was compiled, if that is known.
    pub(crate) fn root(&self, node: &str) -> Option<&'static str> {
        Some(module::executable(&self.0.nodes.iter().find(|it| *it.id.name == *node)?.sample)?.0.root())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.nodes.is_empty()
    }

    /// Where the threads of all nodes are; empty if there are no stacks.
    pub(crate) fn text(&self) -> String {
        self.nodes().iter().map(listing::text).collect::<Vec<_>>().join("\n")
    }
}

/// The stacks of all threads of this process except the current one, for its origin.
pub(crate) fn copied() -> Vec<u8> {
    let own = os::Inspected::own();
    let (others, deadline) = (own.threads().filter(|tid| *tid != os::thread_id()), Deadline::after(STOPPED));
    let mut threads: Vec<_> = others.filter_map(|tid| ThreadSample::of_own(tid, deadline)).collect();
    let [maps, status, executable] =
        [own.mappings(), own.status(), own.executable_name()].map(Result::unwrap_or_default);
    threads.iter_mut().for_each(|thread| thread.trim(&maps));
    codec::encoded(&Copied { threads, maps, executable, status })
}

/// Copies the stack of a thread that crashes. Its process waits for this, and then ends.
pub(crate) fn of_crash(pid: u32, notice: CrashNotice) -> Option<Sample> {
    Sample::of_crash(pid, notice).ok()
}

/// Says where the user's code is in the main thread of a process, or in the future that this thread runs.
pub(crate) fn place_of_main(pid: u32) -> Option<String> {
    let sample = sample::of_all(&[Some(pid)]).pop()??;
    let main = unwind::threads(&sample, Lines::OfUser).into_iter().find(|thread| thread.tid == Some(pid))?;
    let awaited = || {
        let ((module, image), memory) = (module::executable(&sample)?, memory::Memory::of(pid).ok()?);
        let tasks = tasks::Tasks { types: module.tasks(), memory: &memory, image };
        place::place(&tasks.read(tasks.blocked_on(&main)?).branches.first()?.frames)
    };
    main.actor()?.is_in_block_on().then(awaited).flatten().or_else(|| place::place(&main.frames))
}

/// The stack of the thread that took it.
pub(crate) struct OwnStack(Option<ThreadSample>);

impl OwnStack {
    pub(crate) fn take() -> Self {
        Self(ThreadSample::of_this())
    }

    /// Says where the user's code was, and who had called it.
    pub(crate) fn path(self) -> Option<String> {
        place::path(&frames(Lines::OfUser, &Sample::copied(std::process::id(), vec![self.0?]).ok()?)?)
    }
}

/// A thread of this process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OwnThread(u32);

impl OwnThread {
    pub(crate) fn current() -> Self {
        Self(os::thread_id())
    }

    /// Says where the user's code is in this thread, and who has called it.
    pub(crate) fn path(self) -> Option<String> {
        place::path(&frames(
            Lines::OfUser,
            &Sample::copied(std::process::id(), vec![ThreadSample::of_own(self.0, Deadline::after(STOPPED))?]).ok()?,
        )?)
    }
}

/// Says where the user's code was in a thread that crashed. Also returns what a crash dump has besides: the memory of the
/// process, and all frames of the thread.
pub(crate) fn describe(crash: &Sample) -> CrashReport {
    let frames = frames(Lines::All, crash).unwrap_or_default();
    let status = |name| crash.status(name).unwrap_or("unknown");
    let mut text = format!("  memory:       {}, at most {}\n", status("VmRSS"), status("VmHWM"));
    text += &format!("  threads:      {}\n  stack of the thread that ended it:\n", status("Threads"));
    text.extend(frames.iter().map(listing::line));
    let frames = if crash.has_overflowed() { place::recursion(&frames) } else { &frames };
    let location = frames.iter().find(|frame| frame.is_of_user()).and_then(|it| Location::parse(it.location.as_ref()?));
    CrashReport { place: place::place(frames), details: text, is_overflow: false, location }
}

/// The frames of its first thread.
fn frames(lines: Lines, sample: &Sample) -> Option<Vec<StackFrame>> {
    Some(unwind::threads(sample, lines).pop()?.frames)
}
