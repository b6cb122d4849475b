//! Nodes in the pods of a real Kubernetes cluster. Their image has BusyBox, and no C library.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use peer::prelude::*;
use support::hosts::HostSpec;
use support::installed::{installed, installed_by};
use support::needs;
use support::{DEADLINE, Harness, Ran, command, root, run, says, variable};

use super::failures::{assert_failure, assert_infrastructure_failure};
use super::origin::Origin;
use super::subjects::start_a_node_on;
use super::wrappers::wrap_in;
use super::{checks, kills, placed};

const INSTALL: &str =
    "install etcd, kubernetes-server, kubernetes-node and kubernetes-client from conda-forge";

/// The setting of a container for the only image of the cluster.
const BUSYBOX: &str = "image: 'localhost/busybox:1'";

struct Cluster {
    folder: PathBuf,
}

impl Cluster {
    /// Starts the cluster, with a pod `db-0`. Ignores the test if it is not installed, or if this
    /// user may not start it.
    async fn start() -> peer::Result<Self> {
        for program in ["etcd", "kube-apiserver", "kubelet", "kubectl"] {
            installed_by(program, INSTALL);
        }
        installed("containerd", "containerd");
        installed("busybox", "busybox-static");
        installed("openssl", "openssl");
        needs::root("start a kubelet");

        let folder = priv_dir()?;
        ct_peer!({
            program: root().join("tests/fixtures/programs/hosts/kubernetes"),
            args: [&folder],
            ready: Ready::Line("the cluster is ready"),
            wait_boot: WaitBoot::For(DEADLINE),
            shutdown: Shutdown::Signal(Signal::Kill, DEADLINE),
        })
        .await?;

        let cluster = Self { folder };
        let manifest = cluster.write_manifest("name: db-0", BUSYBOX)?;
        cluster.kubectl(&["create", "--filename", manifest.to_str().unwrap()]);
        cluster.kubectl(&["wait", "--for=condition=Ready", "pod/db-0"]);
        Ok(cluster)
    }

    /// Writes the manifest of a pod. Both arguments are entries of a YAML mapping.
    fn write_manifest(&self, metadata: &str, container: &str) -> peer::Result<PathBuf> {
        let spec = format!(
            "nodeName: lab, hostNetwork: true, restartPolicy: Never, containers: [{{name: db, \
             {container}}}]"
        );
        let text =
            format!("apiVersion: v1\nkind: Pod\nmetadata: {{{metadata}}}\nspec: {{{spec}}}\n");

        let path = self.folder.join(peer::random_name("pod") + ".yaml");
        std::fs::write(&path, text)?;
        Ok(path)
    }

    /// A host in this cluster, by the name of a running pod or by the path of a manifest.
    fn spec(&self, pod: impl AsRef<Path>) -> HostSpec {
        HostSpec::new(format!("kubectl:{}", pod.as_ref().display())).env("PATH", self.path())
    }

    /// New pods from a manifest with these settings.
    fn template(&self, metadata: &str, container: &str) -> peer::Result<HostSpec> {
        Ok(self.spec(self.write_manifest(metadata, container)?))
    }

    /// A `PATH` whose `kubectl` talks to this cluster.
    fn path(&self) -> String {
        format!("{}/bin:{}", self.folder.display(), variable("PATH"))
    }

    /// Runs a command of `kubectl` that must succeed, and returns its output.
    #[track_caller]
    fn kubectl(&self, args: &[&str]) -> String {
        let mut kubectl = command(self.folder.join("bin/kubectl"));
        run(kubectl.args(args)).passed().stdout
    }

    /// The names of the pods whose label `case` has this value.
    fn pods_of_case(&self, case: &str) -> String {
        let selector = format!("--selector=case={case}");
        self.kubectl(&[
            "get",
            "pods",
            "--all-namespaces",
            &selector,
            "--output=name",
        ])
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
    #[ignore = "slow: starts a Kubernetes cluster"]
    fn a_suite_runs_unchanged_in_a_running_pod(cluster: &Cluster) {
        placed::suite_has_its_verdicts(&cluster.spec("db-0"));
    }

    #[peer_test(weight = 4)]
    #[ignore = "slow: starts a Kubernetes cluster"]
    fn all_works_in_pods_from_a_template(cluster: &Cluster) -> peer::Result {
        checks::all_works(&cluster.template("", BUSYBOX)?.args(["--namespace=lab"]));
        Ok(())
    }

    #[peer_test(weight = 4)]
    #[ignore = "slow: starts a Kubernetes cluster"]
    fn each_failure_has_its_hint(cluster: &Cluster) -> peer::Result {
        assert_failure(
            &cluster.spec("none-such"),
            &["(NotFound)", "check the name of the pod"],
        );
        assert_failure(
            &cluster.spec("none-such.yaml"),
            &["none-such.yaml\" does not exist"],
        );
        assert_infrastructure_failure(
            &cluster.spec("db-0").args(["--server=https://127.0.0.1:1"]),
            &["`kubectl cluster-info`"],
        );
        assert_failure(
            &cluster.template("", "image: 'localhost:1/none-such'")?,
            &["check the image"],
        );

        let ends_at_once = format!("{BUSYBOX}, command: ['true']");
        let with_sidecar = format!("{ends_at_once}}}, {{name: sidecar, {BUSYBOX}");
        for containers in [ends_at_once, with_sidecar] {
            assert_failure(
                &cluster.template("", &containers)?,
                &["a command that keeps it running"],
            );
        }
        Ok(())
    }

    #[peer_test(timetrap = "5m", weight = 4)]
    #[ignore = "slow: starts a Kubernetes cluster"]
    async fn origins_are_killed_while_they_start_a_pod(cluster: &Cluster) -> peer::Result {
        let template = cluster.template("namespace: lab, labels: {case: killed}", BUSYBOX)?;
        let arguments = [
            "get",
            "pods",
            "--namespace=lab",
            "--selector=case=killed",
            "--output=name",
        ];
        kills::nothing_remains(&template, || cluster.kubectl(&arguments)).await
    }

    #[peer_test(weight = 4, timetrap = "2m")]
    #[ignore = "slow: starts a Kubernetes cluster"]
    async fn a_start_waits_while_the_registry_is_busy(cluster: &Cluster) -> peer::Result {
        // The registry of the cluster refuses each request.
        let template =
            cluster.template("labels: {case: busy}", "image: 'localhost:5000/busy:1'")?;
        let selector = "--selector=case=busy";
        let mut origin = Origin::spawn(&template)?;

        let waiting_state =
            || cluster.kubectl(&["get", "pods", selector, "--output=jsonpath={..waiting}"]);
        for state in ["Too Many Requests", "ImagePullBackOff"] {
            peer::eventually(DEADLINE, async || waiting_state().contains(state)).await?;
        }

        cluster.kubectl(&["set", "image", "pods", selector, "db=localhost/busybox:1"]);
        origin.wait_for_node();
        origin.kill();
        Ok(())
    }

    #[peer_test(weight = 4)]
    #[ignore = "slow: starts a Kubernetes cluster"]
    async fn a_failed_creation_deletes_only_a_pod_of_its_own(cluster: &Cluster) -> peer::Result {
        let template = cluster.template("labels: {case: taken}", BUSYBOX)?;
        let selector = "--selector=case=taken";
        // Runs a script in place of `kubectl create`.
        let fail_with = |creation: &str| -> peer::Result<Ran> {
            let script = format!("test $1 != create || {{ {creation}; exit; }}");
            let path = wrap_in(&cluster.path(), "kubectl", &script)?;
            Ok(start_a_node_on(&template.clone().env("PATH", path)).failed())
        };

        // The cluster has created the pod, but its answer is lost.
        let lose_answer = r#"kubectl "$@" >/dev/null && echo "the answer is lost" >&2; false"#;
        fail_with(lose_answer)?.says(&["the answer is lost"]);
        kills::becomes_empty(|| cluster.pods_of_case("taken")).await?;

        // Another run is faster, with the same template and the same name.
        let lose_race = r#"manifest=$(cat)
            echo "$manifest" | sed -E 's/[0-9a-f]{32}/other/' | kubectl "$@" >/dev/null
            echo "$manifest" | kubectl "$@""#;
        fail_with(lose_race)?.says(&["AlreadyExists"]);
        let label_and_deletion = "--output=jsonpath={..labels.case}{..deletionTimestamp}";
        assert_eq!(
            cluster.kubectl(&["get", "pods", selector, label_and_deletion]),
            "taken",
            "the pod of the other run must stay"
        );

        cluster.kubectl(&["delete", "pods", selector, "--now"]);
        Ok(())
    }

    #[peer_test(weight = 4)]
    #[ignore = "slow: starts a Kubernetes cluster"]
    fn a_failed_deletion_is_reported(cluster: &Cluster) -> peer::Result {
        let break_deletion = r#"test $1 != delete || set -- "$@" --context=expired"#;
        let path = wrap_in(&cluster.path(), "kubectl", break_deletion)?;
        let template = cluster.template("labels: {peer: stays}", BUSYBOX)?;
        let ran = start_a_node_on(&template.env("PATH", path));

        let selector = "--selector=peer=stays";
        let deletion = cluster.kubectl(&["delete", "pods", selector, "--now", "--wait=false"]);
        says(deletion, &["deleted"]);
        ran.passed().says(&[
            "pod peer-",
            "expired",
            "run `kubectl delete pod --namespace=default peer-",
        ]);
        Ok(())
    }

    #[peer_test(weight = 4)]
    #[ignore = "slow: starts a Kubernetes cluster"]
    async fn an_origin_is_killed_after_its_template_is_gone(cluster: &Cluster) -> peer::Result {
        let manifest = cluster.write_manifest("labels: {case: gone}", BUSYBOX)?;
        let mut subject =
            Harness::Main.subject_without_limit("hosts::placed_suite::calls::reach_all");
        cluster.spec(&manifest).place(&mut subject);
        let mut origin = subject.stdout(Stdio::null()).spawn()?;
        let pods = || cluster.pods_of_case("gone");
        peer::eventually(DEADLINE, async || !pods().is_empty()).await?;

        std::fs::remove_file(manifest)?;
        origin.kill()?;
        origin.wait()?;
        kills::becomes_empty(pods).await
    }

    #[end_per_group]
    async fn only_the_running_pod_is_left(cluster: &Cluster) -> peer::Result {
        let others_are_gone = async || {
            let pods = cluster.kubectl(&["get", "pods", "--all-namespaces", "--output=name"]);
            if pods == "pod/db-0\n" {
                Ok(())
            } else {
                Err(pods)
            }
        };
        peer::eventually(DEADLINE, others_are_gone).await?;

        // A killed cluster would leave the control groups of the pod.
        cluster.kubectl(&["delete", "pod", "db-0", "--now", "--timeout=30s"]);
        Ok(())
    }
}
