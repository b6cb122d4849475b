//! Where peers run if their options do not say it: `PEER_PLACEMENT` places them on other hosts, in turn.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use crate::api::ip;
use crate::api::options::{Host, Launcher, StartOptions, hosts};
use crate::diag::error::Error;
use crate::util::setting;

/// The variable with the hosts, such as `ssh:db1,db2`.
pub(crate) const PLACEMENT: &str = "PEER_PLACEMENT";

/// The variable with arguments for the launchers of those hosts, quoted as in a shell.
const ARGS: &str = "PEER_PLACEMENT_ARGS";

static HOSTS: LazyLock<Result<Vec<Host>, String>> = LazyLock::new(|| {
    let Some(list) = setting::text(PLACEMENT).filter(|list| !setting::is_off(list)) else { return Ok(Vec::new()) };
    let hosts = hosts(&list).map(spread).map_err(|error| error.to_string())?;
    let args = setting::variable(ARGS, |text| shlex::split(text).ok_or_else(|| "words with closed quotes".to_owned()))?;
    Ok(hosts.into_iter().map(|host| host.args(args.iter().flatten())).collect())
});

/// Replaces `srun` with one host for each machine of the allocation. Slurm would run most job steps on the first one.
fn spread(hosts: Vec<Host>) -> Vec<Host> {
    let machines = std::env::var("SLURM_JOB_NUM_NODES").ok().and_then(|number| number.parse::<u16>().ok());
    let mut all = Vec::new();
    for host in hosts {
        match (&host.launcher, machines) {
            (Launcher::Srun, Some(machines @ 2..)) => {
                for machine in 0..machines {
                    all.push(Host::srun([format!("--relative={machine}")]));
                }
            }
            _ => all.push(host),
        }
    }
    all
}

/// Why the variable is invalid, if it is.
pub(crate) fn problem() -> Option<&'static str> {
    HOSTS.as_ref().err().map(|problem| &**problem)
}

/// How many machines share the nodes: each host behind `ssh`, and one for all other hosts together.
pub(crate) fn machines() -> u32 {
    let (mut behind_ssh, mut others) = (0, 0);
    let hosts = HOSTS.as_deref().unwrap_or_default();
    for (at, host) in hosts.iter().enumerate() {
        match host.launcher {
            Launcher::Ssh(_) => behind_ssh += u32::from(!hosts[..at].contains(host)),
            _ => others = 1,
        }
    }
    (behind_ssh + others).max(1)
}

/// Whether the variable names this host.
pub(crate) fn is_placed(host: &Host) -> bool {
    HOSTS.as_ref().is_ok_and(|hosts| hosts.contains(host))
}

/// Whether the variable may have chosen this host, whatever arguments the test has added.
pub(crate) fn may_be_placed(host: &Host) -> bool {
    HOSTS.as_ref().is_ok_and(|hosts| hosts.iter().any(|placed| placed.launcher == host.launcher))
}

/// Sets the host of a peer. Programs, and nodes that need this machine, stay here.
pub(crate) fn place(options: &mut StartOptions) -> Result<(), Error> {
    static TURN: AtomicUsize = AtomicUsize::new(0);
    let hosts =
        HOSTS.as_ref().map_err(|problem| Error::bad_option(format!("invalid variable {PLACEMENT}: {problem}")))?;
    let is = |launcher| options.on.as_ref().is_some_and(|host| host.launcher == launcher);
    let stays = options.disk
        || options.exec.is_some()
        || options.program.is_some()
        || options.detached == Some(false)
        || options.endpoint().is_some()
        || options.is_erlang()
        || options.connection.is_distribution();
    let moves = is(Launcher::Placed) || (options.on.is_none() && !stays);
    if moves && !hosts.is_empty() {
        // Under nextest, each test is a process. They must not all begin with the same host.
        static FIRST: LazyLock<usize> = LazyLock::new(|| UnwrapErr(SysRng).random::<u16>().into());
        let host = &hosts[(*FIRST + TURN.fetch_add(1, Ordering::Relaxed)) % hosts.len()];
        options.on = Some(host.in_place_of(options.on.as_ref().unwrap_or(&Host::placed())));
    }
    options.on = options.on.take().filter(|host| !matches!(host.launcher, Launcher::Here | Launcher::Placed));
    ip::of_peer(options).map_err(Error::bad_option)?;
    ip::of_variable().map_err(Error::bad_option)?;
    #[cfg(hosts)]
    if let Some(host) = &options.on {
        Host::timeout_of_variable().map_err(Error::bad_option)?;
        super::host::check(host).map_err(|problem| Error::option("on", host, problem))?;
    }
    Ok(())
}
