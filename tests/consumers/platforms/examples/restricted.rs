//! `restricted PROGRAM ARGUMENT..` runs a program without the process facilities that only Linux
//! has.

#[cfg(target_os = "linux")]
fn main() -> peer::Result {
    use std::os::unix::process::CommandExt;

    use seccompiler::SeccompAction::{Allow, Errno};
    use seccompiler::{
        BpfProgram, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter, SeccompRule,
    };

    let option = |option: i32| {
        SeccompRule::new(vec![SeccompCondition::new(
            0,
            SeccompCmpArgLen::Dword,
            SeccompCmpOp::Eq,
            option as u64,
        )?])
    };
    let prctl = (
        libc::SYS_prctl,
        vec![
            option(libc::PR_SET_CHILD_SUBREAPER)?,
            option(libc::PR_SET_PDEATHSIG)?,
        ],
    );
    let calls = [
        libc::SYS_pidfd_open,
        libc::SYS_pidfd_getfd,
        libc::SYS_pidfd_send_signal,
        libc::SYS_signalfd4,
        libc::SYS_ptrace,
    ];
    let rules = calls
        .into_iter()
        .map(|call| (call, Vec::new()))
        .chain([prctl])
        .collect();
    let filter = SeccompFilter::new(
        rules,
        Allow,
        Errno(libc::ENOSYS as u32),
        std::env::consts::ARCH.try_into()?,
    )?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter)?)?;
    // SAFETY: both calls take numbers.
    let tried = unsafe {
        [
            libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1).into(),
            libc::syscall(libc::SYS_pidfd_open, 1, 0),
        ]
    };
    assert_eq!(tried, [-1, -1], "the filter has no effect");

    let mut args = std::env::args_os().skip(1);
    Err(
        std::process::Command::new(args.next().ok_or("name a program")?)
            .args(args)
            .exec()
            .into(),
    )
}

#[cfg(not(target_os = "linux"))]
fn main() {}
