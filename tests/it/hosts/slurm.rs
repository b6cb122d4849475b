//! Nodes in jobs of a real Slurm, whose daemons are peers of the group.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use peer::prelude::*;
use support::hosts::HostSpec;
use support::installed::installed;
use support::needs;
use support::{Harness, command, run};

use super::failures::assert_infrastructure_failure;
use super::origin::Origin;
use super::subjects::{assert_passes, start_a_node_on};
use super::wrappers::wrap;
use super::{checks, kills, placed};

/// A cluster with the machines `a` and `b`, which are both this machine.
struct Slurm {
    config: PathBuf,
}

impl Slurm {
    /// Starts the daemons. Ignores the test if they are not installed, or if this user may not
    /// start them.
    async fn start() -> peer::Result<Self> {
        let munged = installed("munged", "munge");
        let slurmctld = installed("slurmctld", "slurmctld");
        let slurmd = installed("slurmd", "slurmd");
        installed("srun", "slurm-client");
        needs::root("start the daemons of Slurm");

        let folder = peer::priv_dir()?;
        let munge_socket = start_munge(&munged, &folder).await?;
        let config = write_config(&folder, &munge_socket)?;

        let env = [("SLURM_CONF", config.as_os_str())];
        let ready = Ready::Line("Running as primary controller");
        ct_peer!({ program: slurmctld, args: ["-D"], env: env, ready: ready }).await?;
        for machine in ["a", "b"] {
            let ready = Ready::Probe(("sh", ["-c", "sinfo --nodes=$0 | grep idle", machine]));
            ct_peer!({ program: &slurmd, args: ["-D", "-N", machine], env: env, ready: ready })
                .await?;
        }
        Ok(Self { config })
    }

    /// Jobs of this cluster.
    fn spec(&self) -> HostSpec {
        HostSpec::new("srun").env("SLURM_CONF", &self.config)
    }

    /// A command for a client of this cluster.
    fn client(&self, program: &str) -> Command {
        let mut client = command(program);
        client.env("SLURM_CONF", &self.config);
        client
    }

    /// The names of the jobs with this comment, separated by spaces.
    fn jobs(&self, comment: &str) -> String {
        let listed = run(self.client("squeue").arg("--format=%k %j")).passed();
        let lines = listed.stdout.lines();
        let names: String = lines
            .filter_map(|line| line.strip_prefix(comment))
            .collect();
        names.trim().to_owned()
    }
}

/// Starts the daemon that authenticates the messages of Slurm, and returns its socket.
async fn start_munge(munged: &Path, folder: &Path) -> peer::Result<PathBuf> {
    let key = folder.join("key");
    fs::write(&key, [7; 1024])?;
    fs::set_permissions(key, Permissions::from_mode(0o400))?;

    // The path of a socket must be short, so it is not in `folder`.
    let socket = std::env::temp_dir().join(peer::random_name("munge"));
    let folder = folder.display();
    let args = [
        "--force".to_owned(),
        "--foreground".to_owned(),
        format!("--socket={}", socket.display()),
        format!("--key-file={folder}/key"),
        format!("--pid-file={folder}/munge.pid"),
        format!("--log-file={folder}/munge.log"),
        format!("--seed-file={folder}/seed"),
    ];
    ct_peer!({ program: munged, args: args, ready: Ready::Line("work threads") }).await?;
    Ok(socket)
}

/// Writes the configuration of the cluster, and returns its path.
fn write_config(folder: &Path, munge_socket: &Path) -> peer::Result<PathBuf> {
    fs::create_dir(folder.join("state"))?;
    let host_name = fs::read_to_string("/proc/sys/kernel/hostname")?;
    let text = format!(
        "ClusterName=tests\n\
         SlurmctldHost={host}(127.0.0.1)\n\
         SlurmUser=root\n\
         AuthType=auth/munge\n\
         AuthInfo=socket={munge_socket}\n\
         SlurmctldPort={controller_port}\n\
         StateSaveLocation={folder}/state\n\
         SlurmdSpoolDir={folder}/%n\n\
         SlurmctldPidFile={folder}/slurmctld.pid\n\
         SlurmdPidFile={folder}/%n.pid\n\
         ProctrackType=proctrack/linuxproc\n\
         TaskPlugin=task/none\n\
         SelectType=select/cons_tres\n\
         SelectTypeParameters=CR_Core\n\
         SlurmdParameters=config_overrides\n\
         NodeName=DEFAULT CPUs=64 CoresPerSocket=64 State=UNKNOWN\n\
         NodeName=a NodeHostname={host} NodeAddr=127.0.0.1 Port={port_of_a}\n\
         NodeName=b NodeHostname={host} NodeAddr=127.0.0.1 Port={port_of_b}\n\
         PartitionName=all Nodes=ALL Default=YES State=UP\n",
        host = host_name.trim(),
        munge_socket = munge_socket.display(),
        folder = folder.display(),
        controller_port = peer::free_port()?,
        port_of_a = peer::free_port()?,
        port_of_b = peer::free_port()?,
    );

    let path = folder.join("slurm.conf");
    fs::write(&path, text)?;
    Ok(path)
}

#[peer_group]
mod in_slurm {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Slurm> {
        Slurm::start().await
    }

    #[peer_test]
    #[ignore = "slow: starts a Slurm cluster"]
    fn all_works(slurm: &Slurm) {
        checks::all_works(&slurm.spec().args(["--quiet"]));
    }

    #[peer_test(timetrap = "5m")]
    #[ignore = "slow: starts a Slurm cluster"]
    async fn no_job_survives_an_origin_that_is_killed_while_it_starts_one(
        slurm: &Slurm,
    ) -> peer::Result {
        let host = slurm.spec().args(["--quiet", "--comment=killed"]);
        kills::nothing_remains(&host, || slurm.jobs("killed")).await
    }

    #[peer_test]
    #[ignore = "slow: starts a Slurm cluster"]
    async fn jobs_with_similar_names_stay(slurm: &Slurm) -> peer::Result {
        let origin = Origin::start(&slurm.spec().args(["--comment=own"]))?;
        let own_name = slurm.jobs("own");
        let shorter = own_name[.."peer-01234567".len()].to_owned();
        let longer = format!("{own_name}0");
        for name in [&shorter, &longer] {
            let flags = ["--hold", "--comment=similar", "--wrap=true"];
            run(slurm
                .client("sbatch")
                .args(flags)
                .args(["--job-name", name]))
            .passed();
        }

        // Without its `srun`, the job is cancelled by its name.
        assert_ne!(origin.kill_clients("srun"), 0);
        origin.kill();
        kills::becomes_empty(|| slurm.jobs("own")).await?;

        let left = slurm.jobs("similar");
        for name in [&shorter, &longer] {
            assert!(left.split_whitespace().any(|job| job == name), "{left}");
            run(slurm.client("scancel").args(["--name", name])).passed();
        }
        Ok(())
    }

    #[peer_test]
    #[ignore = "slow: starts a Slurm cluster"]
    fn a_failed_cancellation_is_reported(slurm: &Slurm) -> peer::Result {
        let path = wrap("scancel", "set -- --none-such")?;
        let origin = Origin::start(&slurm.spec().env("PATH", path))?;

        let ran = origin.kill();
        ran.says(&["job peer-", "--none-such", "run `scancel --name=peer-"]);
        Ok(())
    }

    #[peer_test]
    #[ignore = "slow: starts a Slurm cluster"]
    async fn a_job_with_a_name_of_the_user_ends_with_its_origin(slurm: &Slurm) -> peer::Result {
        // The two variables would break the connection, if they reached `srun`.
        let host = slurm
            .spec()
            .args(["--comment=named", "--job-name=mine"])
            .env("SLURM_LABELIO", "1")
            .env("SLURM_STDINMODE", "none");
        let origin = Origin::start(&host)?;
        assert_eq!(slurm.jobs("named"), "mine");

        origin.kill();
        kills::becomes_empty(|| slurm.jobs("named")).await
    }

    #[peer_test]
    #[ignore = "slow: starts a Slurm cluster"]
    async fn the_wait_in_the_queue_can_be_set(slurm: &Slurm) -> peer::Result {
        let queued_with_timeout = |timeout: &str| {
            let args = [
                "--comment=queued",
                "--job-name=mine",
                "--begin=now+1hour",
                "--exclusive",
            ];
            slurm.spec().args(args).env("PEER_HOST_TIMEOUT", timeout)
        };

        assert_infrastructure_failure(
            &queued_with_timeout("2 S"),
            &["within 2s", "queued and waiting", "PEER_HOST_TIMEOUT"],
        );

        let refused = start_a_node_on(&queued_with_timeout("soon"));
        assert_eq!(refused.code, Some(2));
        refused.says(&["PEER_HOST_TIMEOUT is `soon`"]);

        kills::becomes_empty(|| slurm.jobs("queued")).await
    }

    #[peer_test]
    #[ignore = "slow: starts a Slurm cluster"]
    fn arguments_that_cannot_apply_are_refused(slurm: &Slurm) {
        for (args, refused_flag) in [
            (["-n4", "-N1"], "-n"),
            (["--nodes", "2"], "--nodes"),
            (["-n1", "--label"], "--label"),
        ] {
            let ran = start_a_node_on(&slurm.spec().args(args)).failed();
            ran.says(&[&format!("remove `{refused_flag}`")]);
        }
    }

    #[peer_test]
    #[ignore = "slow: starts a Slurm cluster"]
    fn nodes_share_an_allocation(slurm: &Slurm) {
        let mut salloc = slurm.client("salloc");
        salloc
            .args(["--nodes=2", "--quiet"])
            .arg(Harness::Main.executable())
            .args(Harness::Main.arguments("hosts::slurm::nodes_are_spread_evenly"));
        slurm.spec().place(&mut salloc);
        assert_passes(salloc);
    }

    #[peer_test(timetrap = "5m")]
    #[ignore = "slow: starts a Slurm cluster"]
    fn a_suite_runs_unchanged(slurm: &Slurm) {
        placed::suite_has_its_verdicts(&slurm.spec());
    }
}
