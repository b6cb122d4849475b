//! The arguments of `srun`.

use std::ffi::OsString;

use peer_node::diag::error::Error;

use super::flags;
use crate::options::Host;

/// The variables to unset for `srun`. They would alter or redirect the standard streams, which
/// carry the connection to the job.
pub(super) const VARIABLES_TO_UNSET: [&str; 4] = [
    "SLURM_LABELIO",
    "SLURM_STDINMODE",
    "SLURM_STDOUTMODE",
    "SLURM_STDERRMODE",
];

pub(super) fn check_args(host: &Host) -> Result<(), Error> {
    for names in [["--ntasks", "-n"], ["--nodes", "-N"]] {
        let counts = flags::values(host, &names);
        // A count may also be a range, `MIN-MAX`.
        if counts.iter().any(|count| !matches!(*count, "1" | "1-1")) {
            flags::refuse(
                host,
                &names,
                "each peer is one task on one machine; use `--cpus-per-task` to give a peer more \
                 processors",
            )?;
        }
    }

    let stream_flags = ["--label", "-l", "--input", "-i", "--output", "-o", "--pty"];
    flags::refuse(
        host,
        &stream_flags,
        "`peer` needs standard input and output as its connection to the job",
    )
}

pub(super) fn srun_args(host: &Host, name: &str, script: &str) -> Vec<OsString> {
    // Without `--unbuffered`, `srun` forwards only complete lines.
    let mut args: Vec<OsString> = [
        "--unbuffered",
        "--nodes=1",
        "--ntasks=1",
        "--job-name",
        name,
    ]
    .map(Into::into)
    .into();

    // Without `--overlap`, the first job step in an allocation would take all CPUs. `srun` rejects
    // `--overlap` together with `--exclusive`.
    if !flags::has_any(host, &["--exclusive"]) && std::env::var_os("SLURM_EXCLUSIVE").is_none() {
        args.push("--overlap".into());
    }

    // The user's arguments override the defaults above, because the last value of a flag wins.
    args.extend(host.args.iter().cloned());
    args.extend(["sh", "-c", script].map(OsString::from));
    args
}
