//! Gives the clock to a program that has just been executed.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use object::FileKind;
use peer_base::os::processes;
use peer_base::os::procfs::{self, ProcDir};
use peer_base::util::mutex::Mutex;
use peer_inspect::{ExecHandler, NewProgram};
use peer_seccomp::Answer;
use tokio::sync::oneshot;

use super::calls::PAGES_REQUEST;
use crate::os::caller::Caller;
use crate::os::pages::{self, PAGE};
use crate::tracer_requests::TracerRequest;
use crate::{escapes, vdso};

const UNKNOWN_VDSO: &str =
    "the vDSO of this kernel has an unknown layout, or no room for more code";

/// What has become of the first `execve` of a peer.
pub(crate) enum FirstExecState {
    Awaited(oneshot::Sender<io::Result<()>>),
    Followed,
    /// The start fails, and needs no warning about later programs.
    Refused,
}

/// Lets the tracer follow the suspended `execve` of `caller`.
pub(crate) fn follow(
    caller: &Caller,
    request: TracerRequest,
    first_exec: &Arc<Mutex<FirstExecState>>,
) {
    let exec = SuspendedExec {
        caller: caller.clone(),
        request,
        first_exec: Arc::clone(first_exec),
    };
    peer_inspect::follow_exec(caller.call.tid, Box::new(exec));
}

struct SuspendedExec {
    caller: Caller,
    request: TracerRequest,
    first_exec: Arc<Mutex<FirstExecState>>,
}

impl SuspendedExec {
    /// Passes on whether the tracer could follow the call. The start of the peer waits for the
    /// first result, and a later failure is an escape.
    fn conclude(&self, result: io::Result<()>) {
        let mut first_exec = self.first_exec.lock();
        if let (FirstExecState::Followed, Err(error)) = (&*first_exec, &result) {
            self.report_untraced(error);
            return;
        }

        let new_state = match result {
            Ok(()) => FirstExecState::Followed,
            Err(_) => FirstExecState::Refused,
        };
        let old_state = std::mem::replace(&mut *first_exec, new_state);
        if let FirstExecState::Awaited(start) = old_state {
            // The send fails if the spawn has timed out.
            let _ = start.send(result);
        }
    }

    fn report_untraced(&self, error: &io::Error) {
        let call = &self.caller.call;
        let path_address = if call.call == Some(libc::SYS_execveat) {
            call.args[1]
        } else {
            call.args[0]
        };
        let path = self.caller.read_text(path_address);
        let program = if path.is_empty() {
            "a program".to_owned()
        } else {
            format!("{path:?}")
        };

        let pid = self.caller.pid();
        let name = processes::name(pid);
        let remedy = if processes::is_traced(pid) {
            "run it without that tracer"
        } else {
            escapes::ACCESS_REMEDY
        };
        self.request.escapes().report_missed(
            format!("{program}, which `{name}` (pid {pid}) executed,"),
            format!("`peer` must trace it for a moment, but {error}; {remedy}"),
        );
    }
}

impl ExecHandler for SuspendedExec {
    fn release(&mut self, attached: io::Result<()>) {
        if attached.is_err() && self.caller.is_waiting() {
            self.conclude(attached);
        }
        self.request.answer(Answer::Continue);
    }

    fn prepare(&self, program: &mut NewProgram) {
        if let Err(why) = give_clock(program)
            && !program.is_killed()
        {
            self.request.escapes().report_missed_pid(program.pid(), why);
        }
        self.conclude(Ok(()));
    }
}

impl Drop for SuspendedExec {
    fn drop(&mut self) {
        // This does nothing if the tracer has released the call.
        self.release(Err(io::Error::other("no thread could be started for that")));
    }
}

/// Returns an error with the reason if the program keeps the true clock.
fn give_clock(program: &mut NewProgram) -> Result<(), String> {
    if has_other_time_offsets(program.pid()) {
        return Err("it is in a time namespace; start it without one".to_owned());
    }
    let vdso = MappedVdso::read(program.pid())
        .map_err(|error| format!("its vDSO cannot be read: {error}"))?;
    if FileKind::parse(&*vdso.image) == Ok(FileKind::Elf32) {
        return Err("it is a 32-bit program; use a 64-bit build".to_owned());
    }

    let instruction_offset = vdso::find_system_call(&vdso.image).ok_or(UNKNOWN_VDSO)?;
    let pages_address = map_pages(program, vdso.address + instruction_offset as u64)
        .map_err(|error| format!("it cannot map the clock: {error}"))?;

    let functions = pages::function_addresses(pages_address);
    let edited_image = vdso::redirect(&vdso.image, functions).ok_or(UNKNOWN_VDSO)?;
    vdso.replace(program, &edited_image)
        .map_err(|error| format!("its vDSO cannot be changed: {error}"))
}

/// Whether the process is in a time namespace whose clocks differ from ours.
fn has_other_time_offsets(pid: u32) -> bool {
    let Ok(offsets) = ProcDir::Id(pid).read_text("timens_offsets") else {
        return false;
    };
    ProcDir::Own.read_text("timens_offsets").ok() != Some(offsets)
}

/// The vDSO of another process.
struct MappedVdso {
    address: u64,
    image: Vec<u8>,
}

impl MappedVdso {
    fn read(pid: u32) -> io::Result<Self> {
        let maps = ProcDir::Id(pid).maps()?;
        let mapping = procfs::mappings(&maps)
            .find(procfs::MapsEntry::is_vdso)
            .ok_or(io::ErrorKind::NotFound)?;

        let mut image = vec![0; (mapping.end - mapping.start) as usize];
        let memory = ProcDir::Id(pid).open_memory()?;
        memory.read_exact_at(&mut image, mapping.start)?;
        Ok(Self {
            address: mapping.start,
            image,
        })
    }

    /// Writes the words in which `edited_image` differs.
    fn replace(&self, program: &mut NewProgram, edited_image: &[u8]) -> io::Result<()> {
        const WORD: usize = size_of::<u64>();

        let (old_words, _) = self.image.as_chunks::<WORD>();
        let (new_words, _) = edited_image.as_chunks::<WORD>();
        for (index, (old, new)) in old_words.iter().zip(new_words).enumerate() {
            if old != new {
                let address = self.address + (index * WORD) as u64;
                program.write(address, u64::from_ne_bytes(*new))?;
            }
        }
        Ok(())
    }
}

/// Lets the process map the shared memory, and returns its address. `instruction` is the address of
/// a `syscall` instruction in the process.
///
/// The descriptor comes from the seccomp listener, so the namespaces and the user of the process do
/// not matter.
fn map_pages(program: &mut NewProgram, instruction: u64) -> io::Result<u64> {
    const PAGE_SIZE: u64 = PAGE as u64;
    const CODE_ACCESS: u64 = (libc::PROT_READ | libc::PROT_EXEC) as u64;
    const DATA_ACCESS: u64 = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let mut call = |number, arguments| program.call(instruction, number, arguments);

    let fd = call(libc::SYS_time, [PAGES_REQUEST; 6])?;
    let mapped = call(
        libc::SYS_mmap,
        [
            0,
            2 * PAGE_SIZE,
            CODE_ACCESS,
            libc::MAP_SHARED as u64,
            fd,
            0,
        ],
    );
    call(libc::SYS_close, [fd, 0, 0, 0, 0, 0])?;
    let address = mapped?;

    let data_address = address + PAGE_SIZE;
    call(
        libc::SYS_mprotect,
        [data_address, PAGE_SIZE, DATA_ACCESS, 0, 0, 0],
    )?;
    Ok(address)
}
