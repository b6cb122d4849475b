//! Reads the stack of the crashed thread from a core file.

use std::fmt::Write;
use std::os::unix::fs::FileExt;

use object::elf;
use peer_base::diag::crash_report::CrashReport;

use super::crash;
use super::sample::{Executable, MAX_BYTES_PER_STACK, Sample};
use crate::core_dump::{CoreContents, CoreDump, CrashingFrame, Segment};
use crate::os::crash_notice::FrameRegisters;
use crate::os::procfs::ProcFields;
use crate::os::stack_copy::{ThreadSample, UnwindRegisters};
use crate::os::{GeneralRegisters, SignalFrame};

/// After a stack overflow, the stack pointer may lie up to this many bytes below the stack.
const MAX_OVERFLOW_BYTES: u64 = 64 << 10;

/// The crashed thread of a core file.
struct CrashedStack {
    sample: Sample,
    /// Whether the thread may be inside a signal handler, so that the crash began elsewhere.
    may_be_in_handler: bool,
}

/// Builds the report for the crash that a core file shows.
pub fn describe_core(core: &CoreDump) -> Option<CrashReport> {
    let stack = CrashedStack::read(core)?;
    let mut report = crash::describe_crash(&stack.sample);
    if stack.may_be_in_handler {
        // The line of a handler is not that of the crash.
        report.place = None;
        report.location = None;
    }
    Some(report)
}

/// Finds the frame whose source location a report names for the crash that a core file shows.
pub fn find_crashing_frame(core: &CoreDump) -> Option<CrashingFrame> {
    let stack = CrashedStack::read(core).filter(|stack| !stack.may_be_in_handler)?;
    crash::find_blamed_frame(&stack.sample)
}

impl CrashedStack {
    fn read(core: &CoreDump) -> Option<Self> {
        let contents = &core.contents;
        let crashed = contents.threads.first()?;
        let registers = GeneralRegisters::from_bytes(&crashed.registers)?.frame();
        let mut thread = copy_stack(core, registers)?;

        // Only signal handlers run on an alternate stack, and the outermost one is at its top.
        let frames = SignalFrame::find_all(crashed.tid, thread.start, &thread.stack);
        let handled = frames
            .iter()
            .rfind(|frame| frame.alternate_stack.contains(&registers.sp));
        if let Some(frame) = handled {
            thread = copy_stack(core, frame.registers)?;
        }

        let executable = Executable {
            path: contents.executable_path()?.to_owned(),
            file: core
                .executable
                .as_ref()?
                .unchanged_file()?
                .try_clone()
                .ok()?,
        };
        let status = ProcFields(format!("Threads: {}", contents.threads.len()));
        Some(Self {
            sample: Sample::new(vec![thread], format_maps(contents), executable, status),
            may_be_in_handler: handled.is_none() && !frames.is_empty(),
        })
    }
}

fn copy_stack(core: &CoreDump, registers: FrameRegisters) -> Option<ThreadSample> {
    let stored_end = |segment: &Segment| segment.addresses.start + segment.stored_bytes;
    let segment = core.contents.segments.iter().find(|segment| {
        segment.flags.contains(elf::PF_R)
            && segment.stored_bytes > 0
            && stored_end(segment) > registers.sp
    })?;
    let start = segment.addresses.start.max(registers.sp);
    if start - registers.sp > MAX_OVERFLOW_BYTES {
        return None;
    }

    let length = (stored_end(segment) - start).min(MAX_BYTES_PER_STACK as u64);
    let mut stack = vec![0; length as usize];
    let position = segment.position + (start - segment.addresses.start);
    core.file.read_exact_at(&mut stack, position).ok()?;
    Some(ThreadSample {
        tid: None,
        registers: UnwindRegisters::from_frame(registers),
        start,
        stack,
    })
}

/// Lists the segments as `/proc/PID/maps` does, which is the form that a [`Sample`] has.
fn format_maps(contents: &CoreContents) -> String {
    let mut files = contents.mapped_files.iter().peekable();
    let mut maps = String::new();
    for Segment {
        addresses, flags, ..
    } in &contents.segments
    {
        let letter = |flag, letter| if flags.contains(flag) { letter } else { '-' };
        let read = letter(elf::PF_R, 'r');
        let write = letter(elf::PF_W, 'w');
        let execute = letter(elf::PF_X, 'x');

        // Both lists are sorted by address, and each mapped file has a segment.
        let file = files.next_if(|file| file.addresses.start == addresses.start);
        let offset = file.map_or(0, |file| file.offset);
        let path = file.map_or("", |file| &file.path);

        // Writing to a string cannot fail.
        let _ = writeln!(
            maps,
            "{:x}-{:x} {read}{write}{execute}p {offset:x} 00:00 0 {path}",
            addresses.start, addresses.end
        );
    }
    maps
}
