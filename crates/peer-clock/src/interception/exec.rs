//! Gives the clock to a program that has just been executed.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use object::FileKind;
use peer_base::os::processes;
use peer_base::os::procfs::{self, ProcDir};
use peer_base::util::mutex::Mutex;
use peer_inspect::{Execution, NewProgram};
use peer_seccomp::{Answer, Notification};
use tokio::sync::oneshot;

use super::calls::PAGES_REQUEST;
use crate::errand::Errand;
use crate::interface::Event;
use crate::os::caller::Caller;
use crate::os::page::{self, PAGE};
use crate::{escapes, vdso};

/// The first `execve` of a peer.
pub(crate) enum Start {
    Awaited(oneshot::Sender<io::Result<()>>),
    Followed,
    /// The start fails, and needs no warning about later programs.
    Refused,
}

pub(crate) fn follow(caller: &Caller, errand: Errand, start: &Arc<Mutex<Start>>) {
    let exec = Exec {
        caller: caller.clone(),
        errand,
        start: Arc::clone(start),
    };
    peer_inspect::follow_exec(caller.call.tid, Box::new(exec));
}

/// A suspended `execve`.
struct Exec {
    caller: Caller,
    errand: Errand,
    start: Arc<Mutex<Start>>,
}

impl Exec {
    fn conclude(&self, result: io::Result<()>) {
        let mut start = self.start.lock();
        if let (Start::Followed, Err(error)) = (&*start, &result) {
            let (Notification { call, args, .. }, pid) = (self.caller.call, self.caller.pid());
            let path = self
                .caller
                .read_text(args[usize::from(call == Some(libc::SYS_execveat))]);
            let program = if path.is_empty() {
                "a program".to_owned()
            } else {
                format!("{path:?}")
            };
            let process = format!(
                "{program}, which `{}` (pid {pid}) executed,",
                processes::name(pid)
            );
            let remedy = if processes::is_traced(pid) {
                "run it without that tracer"
            } else {
                escapes::PERMIT
            };
            let why = format!("`peer` must trace it for a moment, but {error}; {remedy}");
            (self.errand.all.observer)(Event::Missed { process, why });
        } else if let Start::Awaited(first) = std::mem::replace(
            &mut *start,
            if result.is_ok() {
                Start::Followed
            } else {
                Start::Refused
            },
        ) {
            let _ = first.send(result); // The spawn may have timed out.
        }
    }
}

impl Execution for Exec {
    fn release(&mut self, attached: io::Result<()>) {
        if attached.is_err() && self.caller.is_waiting() {
            self.conclude(attached);
        }
        self.errand.answer(Answer::Continue);
    }

    fn prepare(&self, program: &mut NewProgram) {
        if let Some(why) = give_clock(program).err().filter(|_| !program.is_killed()) {
            self.errand.all.missed(program.pid(), why);
        }
        self.conclude(Ok(()));
    }
}

impl Drop for Exec {
    fn drop(&mut self) {
        self.release(Err(io::Error::other("no thread could be started for that")));
    }
}

/// Returns an error with the reason if the program keeps the true clock.
fn give_clock(program: &mut NewProgram) -> Result<(), String> {
    let [own, its] =
        [ProcDir::Own, ProcDir::Id(program.pid())].map(|it| it.read_text("timens_offsets").ok());
    if its.is_some() && its != own {
        return Err("it is in a time namespace; start it without one".to_owned());
    }
    let (start, image) =
        read_vdso(program.pid()).map_err(|error| format!("its vDSO cannot be read: {error}"))?;
    if FileKind::parse(&*image).is_ok_and(|kind| kind == FileKind::Elf32) {
        return Err("it is a 32-bit program; use a 64-bit build".to_owned());
    }
    let unknown = "the vDSO of this kernel has an unknown layout, or no room for more code";
    let instruction = start + vdso::system_call(&image).ok_or(unknown)? as u64;
    let pages = map_pages(program, instruction)
        .map_err(|error| format!("it cannot map the clock: {error}"))?;
    let edited = vdso::redirect(&image, page::functions(pages)).ok_or(unknown)?;
    let words = (start..)
        .step_by(8)
        .zip(image.as_chunks::<8>().0.iter().zip(edited.as_chunks().0));
    let mut changed = words.filter(|(_, (old, new))| old != new);
    changed
        .try_for_each(|(address, (_, new))| program.write(address, u64::from_ne_bytes(*new)))
        .map_err(|error| format!("its vDSO cannot be changed: {error}"))
}

fn read_vdso(pid: u32) -> io::Result<(u64, Vec<u8>)> {
    let maps = ProcDir::Id(pid).maps()?;
    let vdso = procfs::mappings(&maps)
        .find(procfs::MapsEntry::is_vdso)
        .ok_or(io::ErrorKind::NotFound)?;
    let mut image = vec![0; (vdso.end - vdso.start) as usize];
    ProcDir::Id(pid)
        .open_memory()?
        .read_exact_at(&mut image, vdso.start)?;
    Ok((vdso.start, image))
}

/// Lets the process map the shared memory, and returns its address. The descriptor comes from the
/// seccomp listener, so the namespaces and the user of the process do not matter.
fn map_pages(program: &mut NewProgram, instruction: u64) -> io::Result<u64> {
    let mut call = |number, arguments| program.call(instruction, number, arguments);
    let [code, data] =
        [libc::PROT_EXEC, libc::PROT_WRITE].map(|access| (libc::PROT_READ | access) as u64);
    let (file, page) = (call(libc::SYS_time, [PAGES_REQUEST; 6])?, PAGE as u64);
    let mapped = call(
        libc::SYS_mmap,
        [0, 2 * page, code, libc::MAP_SHARED as u64, file, 0],
    );
    call(libc::SYS_close, [file, 0, 0, 0, 0, 0])?;
    let start = mapped?;
    call(libc::SYS_mprotect, [start + page, page, data, 0, 0, 0]).map(|_| start)
}
