//! Nodes in the pods of a real Kubernetes cluster. Their image has BusyBox, and no C library.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use peer::prelude::*;
use support::installed::{installed, installed_by};
use support::sshd::needs_root;
use support::*;

use crate::failures::{FAILED, INFRASTRUCTURE, fails};
use crate::kills;
use crate::machine::wrap_in;
use crate::placed;
use crate::survivors::drive;

const INSTALL: &str =
    "install etcd, kubernetes-server, kubernetes-node and kubernetes-client from conda-forge";
const BUSYBOX: &str = "image: 'localhost/busybox:1'";

pub(crate) struct Cluster {
    folder: PathBuf,
}

impl Cluster {
    /// Starts the cluster, with a pod `db-0`. Ignores the test if it is not installed, or if this
    /// user may not start it.
    async fn start() -> peer::Result<Self> {
        for program in ["etcd", "kube-apiserver", "kubelet", "kubectl"] {
            installed_by(program, INSTALL);
        }
        for (program, package) in [
            ("containerd", "containerd"),
            ("busybox", "busybox-static"),
            ("openssl", "openssl"),
        ] {
            installed(program, package);
        }
        needs_root("start a kubelet");
        let cluster = Self {
            folder: priv_dir()?,
        };
        ct_peer!({
            program: concat!(env!("CARGO_MANIFEST_DIR"), "/tests/hosts/kubernetes"),
            args: [&cluster.folder],
            ready: Ready::Line("the cluster is ready"),
            wait_boot: WaitBoot::For(DEADLINE),
            shutdown: Shutdown::Signal(Signal::Kill, DEADLINE),
        })
        .await?;
        let template = cluster.template("name: db-0", BUSYBOX)?;
        cluster.kubectl(&[
            "create",
            "--filename",
            template.trim_start_matches("kubectl:"),
        ]);
        cluster.kubectl(&["wait", "--for=condition=Ready", "pod/db-0"]);
        Ok(cluster)
    }

    /// Writes the manifest of a pod, and returns it as `PEER_PLACEMENT` names it.
    fn template(&self, metadata: &str, container: &str) -> peer::Result<String> {
        let path = self.folder.join(peer::random_name("pod") + ".yaml");
        let spec = format!(
            "nodeName: lab, hostNetwork: true, restartPolicy: Never, containers: [{{name: db, \
             {container}}}]"
        );
        std::fs::write(
            &path,
            format!("apiVersion: v1\nkind: Pod\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n"),
        )?;
        Ok(format!("kubectl:{}", path.display()))
    }

    /// Makes `kubectl` in the path of a command talk to this cluster.
    fn configure<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        command.env("PATH", self.path())
    }

    fn path(&self) -> String {
        format!("{}/bin:{}", self.folder.display(), variable("PATH"))
    }

    fn kubectl(&self, args: &[&str]) -> String {
        let ran = self
            .configure(&mut Command::new("kubectl"))
            .args(args)
            .output()
            .unwrap();
        assert!(ran.status.success(), "{ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    }
}

#[peer_group]
mod in_kubernetes {
    use super::*;

    #[init_per_group]
    async fn init_per_group() -> peer::Result<Cluster> {
        Cluster::start().await
    }

    #[peer_test(weight = 4, timetrap = "5m")]
    async fn a_suite_runs_unchanged_in_a_running_pod(cluster: &Cluster) {
        placed::all_is_the_same("kubectl:db-0", |command| cluster.configure(command));
    }

    #[peer_test(weight = 4)]
    async fn all_works_in_pods_from_a_template(cluster: &Cluster) -> peer::Result {
        let template = cluster.template("", BUSYBOX)?;
        run(cluster.configure(&mut drive(
            "checks::driven::all_works",
            &template,
            &["--namespace=lab"],
        )))
        .passed();
        Ok(())
    }

    #[peer_test(weight = 4)]
    async fn each_failure_has_its_hint(cluster: &Cluster) -> peer::Result {
        let fails = |host: &str, args, says: &[&str]| {
            fails(host, args, says, |command| cluster.configure(command))
        };
        fails(
            "kubectl:none-such",
            &[],
            &[FAILED, "(NotFound)", "check the name of the pod"],
        );
        fails(
            "kubectl:none-such.yaml",
            &[],
            &[FAILED, "none-such.yaml\" does not exist"],
        );
        fails(
            "kubectl:db-0",
            &["--server=https://127.0.0.1:1"],
            &[INFRASTRUCTURE, "`kubectl cluster-info`"],
        );
        fails(
            &cluster.template("", "image: 'localhost:1/none-such'")?,
            &[],
            &[FAILED, "check the image"],
        );
        let ends = cluster.template("", &format!("{BUSYBOX}, command: ['true']"))?;
        fails(&ends, &[], &[FAILED, "a command that keeps it running"]);
        let with_sidecar = cluster.template(
            "",
            &format!("{BUSYBOX}, command: ['true']}}, {{name: sidecar, {BUSYBOX}"),
        )?;
        fails(
            &with_sidecar,
            &[],
            &[FAILED, "a command that keeps it running"],
        );
        Ok(())
    }

    #[peer_test(timetrap = "5m", weight = 4)]
    async fn origins_are_killed_while_they_start_a_pod(cluster: &Cluster) -> peer::Result {
        let template = cluster.template("namespace: lab, labels: {case: killed}", BUSYBOX)?;
        let pods = || {
            cluster.kubectl(&[
                "get",
                "pods",
                "--namespace=lab",
                "--selector=case=killed",
                "--output=name",
            ])
        };
        kills::nothing_remains(&template, &[], |command| cluster.configure(command), pods).await
    }

    #[peer_test(weight = 4, timetrap = "2m")]
    async fn a_start_waits_while_the_registry_is_busy(cluster: &Cluster) -> peer::Result {
        // The registry of the cluster refuses each request.
        let template =
            cluster.template("labels: {case: busy}", "image: 'localhost:5000/busy:1'")?;
        let origin = kills::Origin::spawn(&template, &[], |command| cluster.configure(command))?;
        let waiting = || {
            cluster.kubectl(&[
                "get",
                "pods",
                "--selector=case=busy",
                "--output=jsonpath={..waiting}",
            ])
        };
        for state in ["Too Many Requests", "ImagePullBackOff"] {
            peer::eventually(DEADLINE, async || waiting().contains(state)).await?;
        }
        cluster.kubectl(&[
            "set",
            "image",
            "pods",
            "--selector=case=busy",
            "db=localhost/busybox:1",
        ]);
        origin.started().kill();
        Ok(())
    }

    #[peer_test(weight = 4)]
    async fn a_failed_creation_deletes_only_a_pod_of_its_own(cluster: &Cluster) -> peer::Result {
        let template = cluster.template("labels: {case: taken}", BUSYBOX)?;
        let pods = || cluster.kubectl(&["get", "pods", "--selector=case=taken", "--output=name"]);
        let fail_with = |creation: &str| -> peer::Result<Ran> {
            let script = format!("test $1 != create || {{ {creation}; exit; }}");
            let path = wrap_in(&cluster.path(), "kubectl", &script)?;
            let ran = run(drive("failures::driven", &template, &[]).env("PATH", path));
            Ok(ran.failed())
        };

        // The cluster has created the pod, but its answer is lost.
        fail_with(r#"kubectl "$@" >/dev/null && echo "the answer is lost" >&2; false"#)?
            .says(&["the answer is lost"]);
        kills::becomes_empty(pods).await?;

        // Another run is faster, with the same template and the same name.
        let other_run = r#"manifest=$(cat)
            echo "$manifest" | sed -E 's/[0-9a-f]{32}/other/' | kubectl "$@" >/dev/null
            echo "$manifest" | kubectl "$@""#;
        fail_with(other_run)?.says(&["AlreadyExists"]);
        let deleted_at = "--output=jsonpath={..labels.case}{..deletionTimestamp}";
        assert_eq!(
            cluster.kubectl(&["get", "pods", "--selector=case=taken", deleted_at]),
            "taken"
        );
        cluster.kubectl(&["delete", "pods", "--selector=case=taken", "--now"]);
        Ok(())
    }

    #[peer_test(weight = 4)]
    async fn a_failed_deletion_is_reported(cluster: &Cluster) -> peer::Result {
        let path = wrap_in(
            &cluster.path(),
            "kubectl",
            r#"test $1 != delete || set -- "$@" --context=expired"#,
        )?;
        let template = cluster.template("labels: {peer: stays}", BUSYBOX)?;
        let ran = run(drive("failures::driven", &template, &[]).env("PATH", path));
        says(
            cluster.kubectl(&[
                "delete",
                "pods",
                "--selector=peer=stays",
                "--now",
                "--wait=false",
            ]),
            &["deleted"],
        );
        ran.passed().says(&[
            "pod peer-",
            "expired",
            "run `kubectl delete pod --namespace=default peer-",
        ]);
        Ok(())
    }

    #[peer_test(weight = 4)]
    async fn an_origin_is_killed_after_its_template_is_gone(cluster: &Cluster) -> peer::Result {
        let template = cluster.template("labels: {case: gone}", BUSYBOX)?;
        let mut command = Command::new(std::env::current_exe()?);
        command
            .args(["--exact", "placed_suite::calls::reach_all"])
            .env("PEER_PLACEMENT", &template);
        let mut origin = cluster
            .configure(without_harness(&mut command))
            .stdout(Stdio::null())
            .spawn()?;
        let pods = || cluster.kubectl(&["get", "pods", "--selector=case=gone", "--output=name"]);
        peer::eventually(DEADLINE, async || !pods().is_empty()).await?;
        std::fs::remove_file(template.trim_start_matches("kubectl:"))?;
        origin.kill()?;
        origin.wait()?;
        Ok(peer::eventually(DEADLINE, async || pods().is_empty()).await?)
    }

    #[end_per_group]
    async fn only_the_running_pod_is_left(cluster: &Cluster) -> peer::Result {
        let pods =
            async || match &*cluster.kubectl(&["get", "pods", "--all-namespaces", "--output=name"])
            {
                "pod/db-0\n" => Ok(()),
                left => Err(left.to_owned()),
            };
        peer::eventually(DEADLINE, pods).await?;
        // A killed cluster would leave the control groups of the pod.
        cluster.kubectl(&["delete", "pod", "db-0", "--now", "--timeout=30s"]);
        Ok(())
    }
}
