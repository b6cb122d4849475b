//! Imitates kernels and containers that refuse a system call.

use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, SeccompRule};

/// Makes a system call fail with `errno` on this thread, and in the threads and processes that it
/// starts. If there are `rules`, only the calls that match one of them fail.
pub(super) fn refuse_system_call(call: i64, rules: Vec<SeccompRule>, errno: i32) -> peer::Result {
    let filter = SeccompFilter::new(
        [(call, rules)].into(),
        SeccompAction::Allow,
        SeccompAction::Errno(errno.try_into()?),
        std::env::consts::ARCH.try_into()?,
    )?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter)?)?;
    Ok(())
}
