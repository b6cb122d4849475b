//! Copies and describes the stack of a crashing thread.

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::stack_frame::StackFrame;
use peer_base::diag::user_frames;

use super::code::names::LineScope;
use super::sample::Sample;
use super::symbolize;
use crate::core_dump::CrashingFrame;
use crate::os::crash_notice::CrashNotice;

/// Copies the stack of a crashing thread. The crashing process waits for the copy, and then exits.
pub fn sample_crash(pid: u32, notice: CrashNotice) -> Option<Sample> {
    Sample::of_crashing_thread(pid, notice.registers).ok()
}

/// Builds the report for a crashed thread. It contains the source location of the user code, and
/// further details for the crash dump: the memory usage of the process, and all frames of the
/// thread.
pub fn describe_crash(crash: &Sample) -> CrashReport {
    let all_frames = symbolize::only_thread(crash, LineScope::AllCode)
        .map(|thread| thread.frames)
        .unwrap_or_default();
    let details = format_details(crash, &all_frames);
    let all_locations = all_frames
        .iter()
        .filter_map(|frame| frame.location.clone())
        .collect();

    let blamed_frames = blamed_frames(crash, &all_frames);
    let location = blamed_frames
        .iter()
        .find(|frame| frame.is_user_code())
        .and_then(|frame| frame.location.clone());

    CrashReport {
        place: user_frames::format_location(blamed_frames),
        details,
        is_overflow: false,
        location,
        frames: all_locations,
    }
}

/// Finds the frame whose source location [`describe_crash`] reports.
pub(super) fn find_blamed_frame(crash: &Sample) -> Option<CrashingFrame> {
    let thread = symbolize::only_thread(crash, LineScope::AllCode)?;
    let blamed = blamed_frames(crash, &thread.frames);
    let skipped_count = thread.frames.len() - blamed.len();
    let index = skipped_count + blamed.iter().position(StackFrame::is_user_code)?;

    let address = thread.frame_addresses[index];
    let inner_addresses = thread.frame_addresses[..index].iter().rev();
    Some(CrashingFrame {
        address,
        inlined_calls: inner_addresses
            .take_while(|inner| **inner == address)
            .count(),
    })
}

/// Returns the outer frames, among which the cause of the crash is. After a stack overflow, the
/// recursive call is to blame, and not the function that happened to reach the end of the stack.
fn blamed_frames<'a>(crash: &Sample, frames: &'a [StackFrame]) -> &'a [StackFrame] {
    if crash.has_overflowed() {
        user_frames::from_recursive_call(frames)
    } else {
        frames
    }
}

/// Formats the lines for the crash dump.
fn format_details(crash: &Sample, frames: &[StackFrame]) -> String {
    let status = |name| crash.status.get(name).unwrap_or("unknown");

    let mut text = String::new();
    // A core file does not have the memory use.
    if let Some(memory) = crash.status.get("VmRSS") {
        text += &format!("  memory:       {memory}, at most {}\n", status("VmHWM"));
    }
    text += &format!(
        "  threads:      {}\n  stack of the thread that ended it:\n",
        status("Threads")
    );
    text.extend(frames.iter().map(StackFrame::format_for_listing));
    text
}
