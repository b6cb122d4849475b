//! The command lines that start a relay on another host.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;

use crate::loader::{LIBRARY_PATH, PORTABLE};
use crate::options::{Host, Launcher};
use crate::process::{Output, SpawnRequest};
use crate::wire::relay::{PROBE, RELAY};

/// What the relay's host prints if it needs a file, before it reads that from standard input.
pub(crate) const NEEDS: &str = "peer needs a file for ";
/// The name of the copy of this executable.
pub(crate) const EXECUTABLE: &str = "node";

/// The beginning of the line in which a guard reports a failed removal.
pub(crate) const NOT_REMOVED: &str = "peer: cannot remove ";

/// The executable that runs on the host: this one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Executable<'a> {
    /// The folder of its copy for containers. Empty for other hosts.
    pub(crate) folder: &'a Path,
    pub(crate) build: u128,
}

/// The process to spawn here, which starts the relay there. If the launcher makes a host, it is for `peer` alone.
pub(crate) fn connector(host: &Host, executable: Executable<'_>, peer: &str) -> SpawnRequest {
    let (mut program, mut args) = (host.program(), host.args.clone());
    let mut guard = None;
    // No other host has this name. It is also that in the network.
    let name = format!("peer-{:08x}", UnwrapErr(SysRng).random::<u32>());
    let mut add = |more: &[&str]| args.extend(more.iter().map(OsString::from));
    match &host.launcher {
        // `place` has removed it from the options.
        Launcher::Here | Launcher::Placed => {}
        Launcher::Ssh(destination) => {
            // The first value of an option counts, so the user's come first. The login shell reads the last argument.
            add(&["-T", "-o", "BatchMode=yes", "-o", "ConnectTimeout=5", "-o", "ControlMaster=no", "--"]);
            args.extend([destination.clone(), format!("exec sh -c '{}'", script(executable)).into()]);
        }
        Launcher::Container(_, image) => {
            // In quotes, since commas separate the fields.
            let mount = format!("type=bind,readonly,target={PORTABLE},\"source=");
            let mount = [OsStr::new(&mount), executable.folder.as_os_str(), OsStr::new("\"")];
            let variable = format!("{LIBRARY_PATH}={PORTABLE}");
            let label = format!("--label=peer={peer}");
            let id = format!("--label=peer.host={name}");
            let before = [
                "run",
                "--interactive",
                "--rm",
                "--log-driver=none",
                &label,
                &id,
                "--name",
                &name,
                "--hostname",
                &name,
            ];
            args.splice(0..0, before.iter().map(OsString::from));
            args.extend(["--mount".into(), mount.iter().copied().collect(), "--env".into(), variable.into()]);
            args.extend([format!("--entrypoint={PORTABLE}/{EXECUTABLE}").into(), image.clone(), RELAY.into()]);
            guard = Some((include_str!("host/container.sh"), program));
        }
        Launcher::Srun => {
            // Without `--unbuffered`, it passes on whole lines only.
            // In an allocation, the first step would take all processors without `--overlap`.
            add(&["--unbuffered", "--nodes=1", "--ntasks=1", "--overlap", "--job-name", &name]);
            add(&["sh", "-c", &script(executable)]);
            guard = Some((include_str!("host/job.sh"), program));
        }
        Launcher::Kubectl(pod) => {
            args.splice(0..0, ["exec".into(), "--stdin".into()]);
            args.extend([pod.clone(), "--".into(), "sh".into(), "-c".into(), script(executable).into()]);
        }
        Launcher::PodTemplate(template) => {
            args.insert(0, script(executable).into());
            guard = Some((include_str!("host/pod.sh"), template));
        }
        Launcher::Command(command) => {
            args.splice(0..0, command.args.iter().cloned());
            args.extend(["sh".into(), "-c".into(), script(executable).into()]);
        }
    }
    if let Some((script, first)) = guard {
        let script = [include_str!("host/guard.sh"), script].concat();
        let shell = ["-c", &script, "sh", &std::process::id().to_string(), &name].map(OsString::from);
        args.splice(0..0, shell.into_iter().chain([first.to_owned()]));
        program = OsStr::new("sh");
    }
    SpawnRequest {
        program: program.into(),
        arg0: None,
        args,
        env: Vec::new(),
        current_dir: None,
        output: Output::Separate,
        undo: Vec::new(),
    }
}

/// The script that starts the relay on a host, as one line.
fn script(executable: Executable<'_>) -> String {
    let lines = include_str!("host/start.sh").lines().map(str::trim).filter(|line| !line.starts_with('#'));
    let values = [
        ("@BUILD@", &*format!("{:032x}", executable.build)),
        ("@EXECUTABLE@", EXECUTABLE),
        ("@NEEDS@", NEEDS),
        ("@PORTABLE@", PORTABLE),
        ("@PROBE@", PROBE),
        ("@RELAY@", RELAY),
    ];
    values.iter().fold(lines.collect::<Vec<_>>().join(" "), |script, (name, value)| script.replace(name, value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(host: &Host) -> (String, Vec<String>) {
        let request = connector(host, Executable { folder: Path::new("/t/suite"), build: 7 }, "db-1");
        let text = |words: &[OsString]| words.iter().map(|word| word.to_str().unwrap().to_owned()).collect::<Vec<_>>();
        let mut args = text(&request.args);
        let name = if host.is_per_peer() { args.drain(..6).nth(4).unwrap() } else { String::new() };
        let args = args.into_iter().map(|word| match word {
            word if word.contains(NEEDS) => word[..word.find("cache=$").unwrap()].to_owned() + "SCRIPT",
            word => word.replace(&name, if name.is_empty() { "" } else { "NAME" }),
        });
        (host.program().display().to_string(), args.collect())
    }

    #[test]
    fn each_launcher_has_its_command_line() {
        let expected: [(Host, &str, &str); 6] = [
            (
                Host::ssh("admin@db1").args(["-p", "2222"]),
                "ssh",
                "-p|2222|-T|-o|BatchMode=yes|-o|ConnectTimeout=5|-o|ControlMaster=no|--|admin@db1|exec sh -c 'SCRIPT",
            ),
            (
                Host::docker("debian").args(["--network=lab"]),
                "docker",
                "run|--interactive|--rm|--log-driver=none|--label=peer=db-1|--label=peer.host=NAME|--name|NAME|--hostname|NAME|--network=lab|--mount|\
                 type=bind,readonly,target=/peer-portable,\"source=/t/suite\"|--env|LD_LIBRARY_PATH=/peer-portable|\
                 --entrypoint=/peer-portable/node|debian|--peer-relay=1",
            ),
            (
                Host::podman("debian"),
                "podman",
                "run|--interactive|--rm|--log-driver=none|--label=peer=db-1|--label=peer.host=NAME|--name|NAME|--hostname|NAME|--mount|\
                 type=bind,readonly,target=/peer-portable,\"source=/t/suite\"|--env|LD_LIBRARY_PATH=/peer-portable|\
                 --entrypoint=/peer-portable/node|debian|--peer-relay=1",
            ),
            (
                Host::srun(["--partition=test"]),
                "srun",
                "--partition=test|--unbuffered|--nodes=1|--ntasks=1|--overlap|--job-name|NAME|sh|-c|SCRIPT",
            ),
            (Host::kubectl("db-0").args(["-n", "lab"]), "kubectl", "exec|--stdin|-n|lab|db-0|--|sh|-c|SCRIPT"),
            (Host::command(("lxc", ["exec", "db1", "--"])), "lxc", "exec|db1|--|sh|-c|SCRIPT"),
        ];
        for (host, program, args) in expected {
            assert_eq!(line(&host), (program.to_owned(), args.split('|').map(str::to_owned).collect()), "{host}");
        }
    }

    #[test]
    fn a_login_shell_can_pass_the_script_on() {
        let executable = Executable { folder: Path::new(""), build: 7 };
        assert!(!script(executable).contains(['\'', '\n']));
    }
}
