//! Unwinds a sampled stack into the code addresses of its frames.
//!
//! # Without a frame pointer
//! The kernel does not report the frame pointer of a thread that is blocked and not stopped, and
//! the functions of the standard library cannot be unwound without it. So the unwinder tries
//! several values, and takes the first of those that get closest to the bottom of the stack.
//!
//! A wrong value may reach the bottom, too, because the unused variables of a frame still hold the
//! return addresses of earlier calls. In this example, `sync_all` has a frame of 48 bytes:
//!
//! ```text
//! frame pointer   resulting stack
//! sp + 0          sync_all, a call that has returned, commit, main
//! sp + 48         sync_all, commit, main
//! ```
//!
//! So the value that follows from the function's prologue is tried first, and the words near the
//! top of the stack only after it. A result from those words is marked as a guess.

use std::ops::Range;

use framehop::{
    CacheNative, ExplicitModuleSectionInfo, FrameAddress, MayAllocateDuringUnwind,
    UnwindRegsNative, UnwinderNative,
};

use super::code::prologue;
use super::module::{self, Module};
use super::sample::{Sample, UNKNOWN_FRAME_POINTER};
use crate::os::stack_copy::ThreadSample;

/// The maximum number of frames that are unwound per stack. An overflowed stack has many more.
const MAX_FRAMES: usize = 200;
/// How many words at the top of a stack are tried as its unknown frame pointer.
const FRAME_POINTER_GUESSES: u64 = 64;
const WORD_SIZE: u64 = 8;

/// A stack frame before it is symbolized.
#[derive(Clone, Copy)]
pub(super) struct RawFrame {
    /// The address of the current instruction. For a caller, this is the last byte of its call
    /// instruction, unless a signal has interrupted it.
    pub(super) address: u64,
    pub(super) stack_pointer: u64,
    pub(super) frame_pointer: u64,
}

pub(super) struct UnwoundStack {
    /// The frames, innermost first.
    pub(super) frames: Vec<RawFrame>,
    /// Whether the frames rest on a guessed frame pointer.
    pub(super) is_guessed: bool,
}

/// Where a function returns to.
pub(super) struct ReturnSite {
    pub(super) address: u64,
    /// The stack pointer after the return.
    pub(super) stack_pointer: u64,
}

/// An executable or a library, as it is loaded in a process.
pub(super) struct LoadedModule {
    /// The addresses of its code in the process.
    code: Range<u64>,
    /// The address in the process that corresponds to address 0 of the file.
    pub(super) base: u64,
    pub(super) module: &'static Module,
}

impl LoadedModule {
    /// Converts an address in the process to an address in the module's file.
    pub(super) fn file_address(&self, address: u64) -> u64 {
        address.wrapping_sub(self.base)
    }
}

pub(super) type UnwindCache = CacheNative<MayAllocateDuringUnwind>;

/// An unwinder for the code of one process.
pub(super) struct ProcessUnwinder {
    unwinder: UnwinderNative<&'static [u8]>,
    modules: Vec<LoadedModule>,
}

impl ProcessUnwinder {
    /// Loads the modules of the sampled process. Those that cannot be read are left out.
    pub(super) fn new(sample: &Sample) -> Self {
        let mut unwinder = UnwinderNative::new();
        let mut modules = Vec::new();

        for mapping in module::code_mappings(&sample.maps) {
            let Some(module) = mapping.load_module(sample) else {
                continue;
            };
            let Some(base) = mapping.load_base(module) else {
                continue;
            };

            let code = mapping.start..mapping.end;
            unwinder.add_module(framehop::Module::new(
                mapping.path.to_owned(),
                code.clone(),
                base,
                unwind_sections(module),
            ));
            modules.push(LoadedModule { code, base, module });
        }
        Self { unwinder, modules }
    }

    /// Returns the module whose code contains an address of the process.
    pub(super) fn module_at(&self, address: u64) -> Option<&LoadedModule> {
        self.modules
            .iter()
            .find(|loaded| loaded.code.contains(&address))
    }

    /// Unwinds a thread's stack, and recovers its frame pointer if that is unknown.
    pub(super) fn unwind(&self, thread: &ThreadSample, cache: &mut UnwindCache) -> UnwoundStack {
        match sampled_frame_pointer(thread) {
            UNKNOWN_FRAME_POINTER => recover_frame_pointer(
                thread.start,
                |frame_pointer| self.unwind_from(thread, frame_pointer, cache),
                |address| self.module_at(address).is_some(),
                |address| self.frame_size_at(address),
            ),
            frame_pointer => UnwoundStack {
                frames: self.unwind_from(thread, frame_pointer, cache),
                is_guessed: false,
            },
        }
    }

    /// Unwinds a thread's stack with this value in place of its frame pointer.
    fn unwind_from(
        &self,
        thread: &ThreadSample,
        frame_pointer: u64,
        cache: &mut UnwindCache,
    ) -> Vec<RawFrame> {
        let mut registers = initial_registers(thread, frame_pointer);
        let mut read_word = |address| read_stack_word(thread, address).ok_or(());

        let mut frames = Vec::new();
        let mut next = Some(FrameAddress::from_instruction_pointer(thread.registers.pc));
        while let Some(address) = next
            && frames.len() < MAX_FRAMES
        {
            frames.push(RawFrame {
                address: address.address_for_lookup(),
                stack_pointer: registers.sp(),
                #[cfg(target_arch = "x86_64")]
                frame_pointer: registers.bp(),
                #[cfg(target_arch = "aarch64")]
                frame_pointer: registers.fp(),
            });

            // An error means that the stack ends here, or that the rest of it is unknown.
            next = self
                .unwinder
                .unwind_frame(address, &mut registers, cache, &mut read_word)
                .ok()
                .flatten();
        }
        frames
    }

    /// Returns how far the frame pointer lies above the stack pointer at this instruction.
    fn frame_size_at(&self, address: u64) -> Option<u64> {
        // `prologue` understands only the machine code of x86-64.
        if !cfg!(target_arch = "x86_64") {
            return None;
        }

        let loaded = self.module_at(address)?;
        let code = loaded.module.code_before(loaded.file_address(address))?;
        prologue::frame_size(code)
    }
}

/// Returns where each frame of the sample's first thread returns to, innermost first.
pub(super) fn return_sites(sample: &Sample) -> Vec<ReturnSite> {
    let Some(thread) = sample.threads.first() else {
        return Vec::new();
    };
    let unwinder = ProcessUnwinder::new(sample);
    let frame_pointer = sampled_frame_pointer(thread);
    let frames = unwinder.unwind_from(thread, frame_pointer, &mut UnwindCache::new());

    let callers = frames.into_iter().skip(1);
    callers
        .map(|caller| ReturnSite {
            // The return address follows the last byte of the call instruction. A frame that a
            // signal has interrupted made no call, so no function returns to this address of it.
            address: caller.address + 1,
            stack_pointer: caller.stack_pointer,
        })
        .collect()
}

/// Returns the sections of a module that framehop needs.
fn unwind_sections(module: &Module) -> ExplicitModuleSectionInfo<&'static [u8]> {
    let addresses_and_data = |name| {
        let section = module.section(name);
        section
            .map(|section| (section.addresses, section.data))
            .unzip()
    };
    let (text_svma, text) = addresses_and_data(".text");
    let (eh_frame_svma, eh_frame) = addresses_and_data(".eh_frame");
    let (eh_frame_hdr_svma, eh_frame_hdr) = addresses_and_data(".eh_frame_hdr");
    let (got_svma, _) = addresses_and_data(".got");

    ExplicitModuleSectionInfo {
        text_svma,
        text,
        eh_frame_svma,
        eh_frame,
        eh_frame_hdr_svma,
        eh_frame_hdr,
        got_svma,
        ..ExplicitModuleSectionInfo::default()
    }
}

fn sampled_frame_pointer(thread: &ThreadSample) -> u64 {
    thread.registers.to_frame().frame
}

#[cfg(target_arch = "x86_64")]
fn initial_registers(thread: &ThreadSample, frame_pointer: u64) -> UnwindRegsNative {
    let [instruction_pointer, stack_pointer, _] = thread.registers.unwind;
    UnwindRegsNative::new(instruction_pointer, stack_pointer, frame_pointer)
}

#[cfg(target_arch = "aarch64")]
fn initial_registers(thread: &ThreadSample, frame_pointer: u64) -> UnwindRegsNative {
    // With pointer authentication, the upper 16 bits of a return address are a signature.
    let address_mask = framehop::aarch64::PtrAuthMask(u64::MAX >> 16);
    let [link, stack_pointer, _] = thread.registers.unwind;
    UnwindRegsNative::new_with_ptr_auth_mask(address_mask, link, stack_pointer, frame_pointer)
}

/// Returns `None` if the address is outside the copied part of the stack.
fn read_stack_word(thread: &ThreadSample, address: u64) -> Option<u64> {
    let offset = usize::try_from(address.checked_sub(thread.start)?).ok()?;
    let bytes = thread.stack.get(offset..offset + WORD_SIZE as usize)?;
    Some(u64::from_ne_bytes(bytes.try_into().ok()?))
}

/// Unwinds a stack whose frame pointer is unknown, as the module's documentation explains.
///
/// `unwind` unwinds the stack with a given frame pointer. `is_code` and `frame_size` take the
/// address of an instruction.
fn recover_frame_pointer(
    stack_top: u64,
    mut unwind: impl FnMut(u64) -> Vec<RawFrame>,
    is_code: impl Fn(u64) -> bool,
    frame_size: impl Fn(u64) -> Option<u64>,
) -> UnwoundStack {
    // Without the frame pointer, the unwinder stops at the first function that needs it. That
    // function's frame pointer is its stack pointer plus the size of its frame.
    let derived_pointer = unwind(UNKNOWN_FRAME_POINTER)
        .last()
        .and_then(|frame| frame.stack_pointer.checked_add(frame_size(frame.address)?));

    let mut unwind_through_code = |frame_pointer| -> Vec<RawFrame> {
        let frames = unwind(frame_pointer).into_iter();
        frames.take_while(|frame| is_code(frame.address)).collect()
    };
    let mut best = UnwoundStack {
        frames: unwind_through_code(UNKNOWN_FRAME_POINTER),
        is_guessed: false,
    };

    // Try the derived pointer before the guesses, so that it wins if they get equally far.
    if let Some(frame_pointer) = derived_pointer {
        let frames = unwind_through_code(frame_pointer);
        if Reach::from_frames(&frames) > Reach::from_frames(&best.frames) {
            best.frames = frames;
        }
    }

    for word in 0..FRAME_POINTER_GUESSES {
        let frames = unwind_through_code(stack_top + word * WORD_SIZE);
        if Reach::from_frames(&frames) > Reach::from_frames(&best.frames) {
            best = UnwoundStack {
                frames,
                is_guessed: true,
            };
        }
    }
    best
}

/// How far unwinding has got towards the bottom of a stack. A greater value is further.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Reach {
    NoFrames,
    /// The outermost frame has this stack pointer.
    StackPointer(u64),
    /// The stack is cut off at [`MAX_FRAMES`]. All such results are equal, because a wrong frame
    /// pointer would get further by skipping frames.
    FrameLimit,
}

impl Reach {
    fn from_frames(frames: &[RawFrame]) -> Self {
        match frames.last() {
            None => Self::NoFrames,
            Some(_) if frames.len() == MAX_FRAMES => Self::FrameLimit,
            Some(outermost) => Self::StackPointer(outermost.stack_pointer),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The code addresses of the simulated stack.
    const SYNC: u64 = 1;
    const STALE: u64 = 2;
    const CALLER: u64 = 3;

    fn frame(address: u64, stack_pointer: u64) -> RawFrame {
        RawFrame {
            address,
            stack_pointer,
            frame_pointer: 0,
        }
    }

    /// Unwinds a simulated stack of `callers` recursive calls and a sync, whose frame has 48 bytes
    /// and a stale return address.
    fn unwind(callers: u64, frame_pointer: u64) -> Vec<RawFrame> {
        let callers_from =
            |first| (first..callers).map(|depth| frame(CALLER + depth, 64 + 16 * depth));

        let mut frames = vec![RawFrame {
            frame_pointer,
            ..frame(SYNC, 0)
        }];
        match frame_pointer {
            0 => {
                frames.push(frame(STALE, 16));
                frames.extend(callers_from(0));
            }
            48 => frames.extend(callers_from(0)),
            64 => frames.extend(callers_from(1)),
            _ => {}
        }
        frames.truncate(MAX_FRAMES);
        frames
    }

    /// Recovers the simulated stack. Returns the caller of the sync, and whether that is a guess.
    fn caller(callers: u64, frame_size: Option<u64>) -> (u64, bool) {
        let unwind = |frame_pointer| unwind(callers, frame_pointer);
        let stack = recover_frame_pointer(0, unwind, |_| true, |_| frame_size);
        (stack.frames[1].address, stack.is_guessed)
    }

    #[test]
    fn the_size_of_a_frame_rules_out_a_stale_return_address() {
        assert_eq!(caller(5, Some(48)), (CALLER, false));
        assert_eq!(caller(2 * MAX_FRAMES as u64, Some(48)), (CALLER, false));
    }

    #[test]
    fn without_a_size_that_leads_to_the_bottom_the_stack_is_a_guess() {
        assert_eq!([caller(5, None), caller(5, Some(24))], [(STALE, true); 2]);
    }
}
