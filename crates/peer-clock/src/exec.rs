//! Gives the clock to a program that has just been executed.

use std::io;
use std::os::unix::fs::FileExt;

use object::FileKind;
use peer_base::os::procfs::{self, Proc};
use peer_inspect::NewProgram;

use crate::calls::PAGES_REQUEST;
use crate::os::page::{self, PAGE};
use crate::vdso;

/// Returns an error with the reason if the program keeps the true clock.
pub(crate) fn give_clock(program: &mut NewProgram) -> Result<(), String> {
    let (start, image) = read_vdso(program.pid()).map_err(|error| format!("its vDSO cannot be read: {error}"))?;
    if FileKind::parse(&*image).is_ok_and(|kind| kind == FileKind::Elf32) {
        return Err("it is a 32-bit program".to_owned());
    }
    let unknown = "the vDSO of this kernel has an unknown layout, or no room for more code";
    let instruction = start + vdso::system_call(&image).ok_or(unknown)? as u64;
    let pages = map_pages(program, instruction).map_err(|error| format!("it cannot map the clock: {error}"))?;
    let edited = vdso::redirect(&image, page::functions(pages)).ok_or(unknown)?;
    let words = (start..).step_by(8).zip(image.as_chunks::<8>().0.iter().zip(edited.as_chunks().0));
    let mut changed = words.filter(|(_, (old, new))| old != new);
    changed
        .try_for_each(|(address, (_, new))| program.write(address, u64::from_ne_bytes(*new)))
        .map_err(|error| format!("its vDSO cannot be changed: {error}"))
}

fn read_vdso(pid: u32) -> io::Result<(u64, Vec<u8>)> {
    let maps = Proc::Id(pid).maps()?;
    let vdso = procfs::mappings(&maps).find(procfs::Mapping::is_vdso).ok_or(io::ErrorKind::NotFound)?;
    let mut image = vec![0; (vdso.end - vdso.start) as usize];
    Proc::Id(pid).memory()?.read_exact_at(&mut image, vdso.start)?;
    Ok((vdso.start, image))
}

/// Lets the process map the shared memory, and returns its address. The descriptor comes from the seccomp listener, so
/// the namespaces and the user of the process do not matter.
fn map_pages(program: &mut NewProgram, instruction: u64) -> io::Result<u64> {
    let mut call = |number, arguments| program.call(instruction, number, arguments);
    let [code, data] = [libc::PROT_EXEC, libc::PROT_WRITE].map(|access| (libc::PROT_READ | access) as u64);
    let (file, page) = (call(libc::SYS_time, [PAGES_REQUEST; 6])?, PAGE as u64);
    let mapped = call(libc::SYS_mmap, [0, 2 * page, code, libc::MAP_SHARED as u64, file, 0]);
    call(libc::SYS_close, [file, 0, 0, 0, 0, 0])?;
    let start = mapped?;
    call(libc::SYS_mprotect, [start + page, page, data, 0, 0, 0]).map(|_| start)
}
