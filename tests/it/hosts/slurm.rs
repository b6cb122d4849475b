//! Nodes in jobs of a real Slurm, whose daemons are peers of the group.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use peer::prelude::*;
use support::installed::installed;
use support::sshd::needs_root;
use support::*;

use crate::kills::{self, Origin};
use crate::machine::wrap;
use crate::placed;
use crate::survivors::drive;

pub(crate) struct Slurm {
    configuration: PathBuf,
}

impl Slurm {
    /// Starts the daemons. Ignores the test if they are not installed, or if this user may not
    /// start them.
    pub(crate) async fn start() -> peer::Result<Self> {
        let [munged, slurmctld, slurmd] = [
            ("munged", "munge"),
            ("slurmctld", "slurmctld"),
            ("slurmd", "slurmd"),
        ]
        .map(|(name, of)| installed(name, of));
        installed("srun", "slurm-client");
        needs_root("start the daemons of Slurm");
        let folder = peer::priv_dir()?;
        let at = |name: &str| folder.join(name).display().to_string();
        fs::write(at("key"), [7; 1024])?;
        fs::set_permissions(at("key"), Permissions::from_mode(0o400))?;
        fs::create_dir(at("state"))?;
        // The paths of sockets are short.
        let socket = std::env::temp_dir()
            .join(peer::random_name("munge"))
            .display()
            .to_string();
        let socket = socket.replace("tests", "t");
        let host = fs::read_to_string("/proc/sys/kernel/hostname")?
            .trim()
            .to_owned();
        fs::write(
            at("slurm.conf"),
            format!(
                "ClusterName=tests\nSlurmctldHost={host}(127.0.0.1)\nSlurmUser=root\n\
                 AuthType=auth/munge\nAuthInfo=socket={socket}\nSlurmctldPort={}\n\
                 StateSaveLocation={}\nSlurmdSpoolDir={}\nSlurmctldPidFile={}\nSlurmdPidFile={}\n\
                 ProctrackType=proctrack/linuxproc\nTaskPlugin=task/none\n\
                 SelectType=select/cons_tres\nSelectTypeParameters=CR_Core\n\
                 SlurmdParameters=config_overrides\n\
                 NodeName=DEFAULT CPUs=64 CoresPerSocket=64 State=UNKNOWN\n\
                 NodeName=a NodeHostname={host} NodeAddr=127.0.0.1 Port={}\n\
                 NodeName=b NodeHostname={host} NodeAddr=127.0.0.1 Port={}\n\
                 PartitionName=all Nodes=ALL Default=YES State=UP\n",
                peer::free_port()?,
                at("state"),
                at("%n"),
                at("slurmctld.pid"),
                at("%n.pid"),
                peer::free_port()?,
                peer::free_port()?,
            ),
        )?;
        let munge = [
            format!("--socket={socket}"),
            format!("--key-file={}", at("key")),
            format!("--pid-file={}", at("munge.pid")),
            format!("--log-file={}", at("munge.log")),
            format!("--seed-file={}", at("seed")),
        ];
        let args = ["--force", "--foreground"]
            .map(str::to_owned)
            .into_iter()
            .chain(munge);
        ct_peer!({ program: munged, args: args, ready: Ready::Line("work threads") }).await?;
        let configuration = folder.join("slurm.conf");
        let env = || [("SLURM_CONF", configuration.as_os_str())];
        ct_peer!({
            program: slurmctld,
            args: ["-D"],
            env: env(),
            ready: Ready::Line("Running as primary controller"),
        })
        .await?;
        for machine in ["a", "b"] {
            let ready = Ready::Probe(("sh", ["-c", "sinfo --nodes=$0 | grep idle", machine]));
            ct_peer!({ program: &slurmd, args: ["-D", "-N", machine], env: env(), ready: ready })
                .await?;
        }
        Ok(Self { configuration })
    }

    /// The names of the jobs with this comment.
    fn jobs(&self, comment: &str) -> String {
        let listed = run(command("squeue")
            .arg("--format=%k %j")
            .env("SLURM_CONF", self.configuration()))
        .passed();
        listed
            .stdout
            .lines()
            .filter_map(|line| line.strip_prefix(comment))
            .collect()
    }

    pub(crate) fn configuration(&self) -> &Path {
        &self.configuration
    }
}

#[remote]
fn machine() -> String {
    variable("SLURMD_NODENAME")
}

#[peer_test(nodes = 4)]
#[ignore = "run by `nodes_share_an_allocation`"]
async fn driven(nodes: Nodes) -> peer::Result {
    let mut machines = Vec::new();
    for node in &nodes {
        machines.push(node.call(machine, ()).await?);
    }
    machines.sort();
    assert_eq!(machines, ["a", "a", "b", "b"]);
    Ok(())
}

#[peer_group]
mod in_slurm {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Slurm> {
        Slurm::start().await
    }

    #[peer_test]
    async fn all_works(slurm: &Slurm) -> peer::Result {
        run(drive("checks::driven::all_works", "srun", &["--quiet"])
            .env("SLURM_CONF", slurm.configuration()))
        .passed();
        Ok(())
    }

    #[peer_test(timetrap = "5m")]
    async fn no_job_survives_an_origin_that_is_killed_while_it_starts_one(
        slurm: &Slurm,
    ) -> peer::Result {
        let (args, jobs) = (["--quiet", "--comment=killed"], || slurm.jobs("killed"));
        kills::nothing_remains(
            "srun",
            &args,
            |command| command.env("SLURM_CONF", slurm.configuration()),
            jobs,
        )
        .await
    }

    #[peer_test]
    async fn jobs_with_similar_names_stay(slurm: &Slurm) -> peer::Result {
        let client = |program: &str, args: &[&str]| {
            let mut command = command(program);
            run(command.args(args).env("SLURM_CONF", slurm.configuration())).passed()
        };
        let origin = Origin::spawn("srun", &["--comment=own"], |it| {
            it.env("SLURM_CONF", slurm.configuration())
        })?
        .started();

        let own = slurm.jobs("own").trim().to_owned();
        let similar = [own[.."peer-01234567".len()].to_owned(), own + "0"];
        for name in &similar {
            let flags = ["--hold", "--comment=similar", "--wrap=true"];
            client("sbatch", &[&flags[..], &["--job-name", name]].concat());
        }

        // Without its `srun`, the job is cancelled by its name.
        assert_ne!(origin.kill_clients("srun"), 0);
        origin.kill();
        kills::becomes_empty(|| slurm.jobs("own")).await?;
        let left = slurm.jobs("similar");
        for name in &similar {
            assert!(left.split_whitespace().any(|job| job == name), "{left}");
            client("scancel", &["--name", name]);
        }
        Ok(())
    }

    #[peer_test]
    async fn a_failed_cancellation_is_reported(slurm: &Slurm) -> peer::Result {
        let path = wrap("scancel", "set -- --none-such")?;
        let origin = Origin::spawn("srun", &[], |it| {
            it.env("SLURM_CONF", slurm.configuration())
                .env("PATH", &path)
        })?;
        origin
            .started()
            .kill()
            .says(&["job peer-", "--none-such", "run `scancel --name=peer-"]);
        Ok(())
    }

    #[peer_test]
    async fn a_job_with_a_name_of_the_user_ends_with_its_origin(slurm: &Slurm) -> peer::Result {
        let args = ["--comment=named", "--job-name=mine"];
        let env = [("SLURM_LABELIO", "1"), ("SLURM_STDINMODE", "none")];
        let origin = Origin::spawn("srun", &args, |it| {
            it.env("SLURM_CONF", slurm.configuration()).envs(env)
        })?
        .started();
        assert_eq!(slurm.jobs("named").trim(), "mine");
        origin.kill();
        kills::becomes_empty(|| slurm.jobs("named")).await
    }

    #[peer_test]
    async fn the_wait_in_the_queue_can_be_set(slurm: &Slurm) -> peer::Result {
        let args = [
            "--comment=queued",
            "--job-name=mine",
            "--begin=now+1hour",
            "--exclusive",
        ];
        let mut command = drive("failures::driven", "srun", &args);
        command.env("SLURM_CONF", slurm.configuration());
        let words = [
            crate::failures::INFRASTRUCTURE,
            "within 2s",
            "queued and waiting",
            "PEER_HOST_TIMEOUT",
        ];
        crate::failures::fails("srun", &args, &words, |it| {
            it.env("SLURM_CONF", slurm.configuration())
                .env("PEER_HOST_TIMEOUT", "2 S")
        });
        let refused = run(command.env("PEER_HOST_TIMEOUT", "soon"));
        assert_eq!(refused.code, Some(2));
        refused.says(&["PEER_HOST_TIMEOUT is `soon`"]);
        kills::becomes_empty(|| slurm.jobs("queued")).await
    }

    #[peer_test]
    async fn arguments_that_cannot_apply_are_refused(slurm: &Slurm) {
        for (args, name) in [
            (["-n4", "-N1"], "-n"),
            (["--nodes", "2"], "--nodes"),
            (["-n1", "--label"], "--label"),
        ] {
            let ran =
                run(drive("failures::driven", "srun", &args)
                    .env("SLURM_CONF", slurm.configuration()));
            ran.failed().says(&[&format!("remove `{name}`")]);
        }
    }

    #[peer_test]
    async fn nodes_share_an_allocation(slurm: &Slurm) -> peer::Result {
        let mut command = command("salloc");
        command
            .args(["--nodes=2", "--quiet"])
            .arg(std::env::current_exe()?);
        command.args(["--ignored", "--exact", "slurm::driven"]);
        run(command
            .env("SLURM_CONF", slurm.configuration())
            .env("PEER_PLACEMENT", "srun"))
        .passed();
        Ok(())
    }

    #[peer_test(timetrap = "5m")]
    async fn a_suite_runs_unchanged(slurm: &Slurm) {
        placed::all_is_the_same("srun", |command| {
            command.env("SLURM_CONF", slurm.configuration())
        });
    }
}
