//! A real server of `ssh` on a loopback port, with two users of its own: their login shells are
//! bash and dash.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use peer::prelude::*;

use crate::inherited::write_program;
use crate::installed::installed;

/// Runs the server in a mount namespace, where the users exist and `/run` is empty.
const IN_NAMESPACE: &str = "set -e
test $2 = lo || ip link set lo up
for file in passwd shadow group; do mount --bind $0/$file /etc/$file; done
mount -t tmpfs tmpfs /run
mkdir -m 755 /run/sshd
exec $1 -D -e -f $0/sshd_config";

/// The users, and their login shells.
const USERS: [(&str, &str); 2] = [("hu", "/bin/bash"), ("hd", "/bin/dash")];

pub struct Sshd {
    server: Child,
    folder: PathBuf,
    pub address: String,
    pub port: u16,
    /// The end here of the cable to its network namespace, if it has one.
    cable: Option<String>,
}

/// Runs a command that cannot fail.
fn sh(script: &str) {
    assert!(
        Command::new("sh")
            .args(["-ec", script])
            .status()
            .unwrap()
            .success(),
        "{script}"
    );
}

impl Sshd {
    /// Starts the server on a loopback port. Ignores the test if it is not installed, or if this
    /// user may not start it.
    pub fn start() -> peer::Result<Self> {
        Self::start_at("127.0.0.1", None)
    }

    /// Starts the server in a network of its own, at the other end of a cable.
    pub fn start_behind_a_cable() -> peer::Result<Self> {
        installed("ip", "iproute2");
        // No other test has this port, and so none has this network.
        let [high, low] = peer::free_port()?.to_be_bytes();
        let (net, first) = (format!("10.{}.{high}", 216 + low / 64), low % 64 * 4);
        let (here, there) = (
            format!("{net}.{}", first + 1),
            format!("{net}.{}", first + 2),
        );
        let cable = format!("peer{:08x}", rand::random::<u32>());
        let sshd = Self::start_at(&there, Some(cable.clone()))?;
        let (of, inside) = (
            sshd.server.id(),
            format!("nsenter --net --target {}", sshd.server.id()),
        );
        sh(&format!(
            "ip link add {cable} type veth peer name eth0 netns {of}
            ip address add {here}/30 dev {cable}
            ip link set {cable} up
            {inside} ip address add {there}/30 dev eth0
            {inside} ip link set eth0 up"
        ));
        Ok(sshd)
    }

    /// Connects the networks of two servers by a cable of their own: this machine may not forward
    /// packets.
    pub fn connect_to(&self, other: &Self) {
        let (one, two) = (self.server.id(), other.server.id());
        sh(&format!(
            "nsenter --net --target {one} ip link add eth1 type veth peer name eth1 netns {two}"
        ));
        for (pid, from, to) in [
            (one, &self.address, &other.address),
            (two, &other.address, &self.address),
        ] {
            let ip = format!("nsenter --net --target {pid} ip");
            sh(&format!(
                "{ip} link set eth1 up; {ip} route add {to} dev eth1 src {from}"
            ));
        }
    }

    /// The lines of an ssh configuration that reach this server as `name`.
    pub fn entry(&self, name: &str) -> String {
        format!(
            "Host {name}\nUser hu\n{}",
            fs::read_to_string(self.folder.join("ssh_config")).unwrap()
        )
    }

    /// Cuts the cable. Neither side learns of it.
    pub fn cut(&self) {
        sh(&format!(
            "ip link set {} down",
            self.cable.as_ref().unwrap()
        ));
    }

    fn start_at(address: &str, cable: Option<String>) -> peer::Result<Self> {
        let program = installed("sshd", "openssh-server");
        needs_root("start a server with users of its own");
        let folder = std::env::temp_dir().join(peer::random_name("sshd"));
        fs::create_dir(&folder)?;
        fs::set_permissions(&folder, Permissions::from_mode(0o755))?;
        let key = |name: &str| {
            let mut command = Command::new("ssh-keygen");
            command
                .args(["-q", "-t", "ed25519", "-N", "", "-f"])
                .arg(folder.join(name));
            assert!(command.status().unwrap().success());
        };
        key("host");
        key("user");
        let port = peer::free_port()?;
        // The cable comes later.
        let listens_at = if cable.is_some() { "0.0.0.0" } else { address };
        let at = folder.display();
        let write = |name: &str, text: String| fs::write(folder.join(name), text);
        write(
            "sshd_config",
            format!(
                "Port {port}\nListenAddress {listens_at}\nHostKey {at}/host\n\
                 AuthorizedKeysFile {at}/user.pub\nStrictModes no\nUsePAM no\nPidFile none\n\
                 PasswordAuthentication no\n"
            ),
        )?;
        let known = fs::read_to_string(folder.join("host.pub"))?;
        write("known_hosts", format!("[{address}]:{port} {known}"))?;
        write(
            "ssh_config",
            format!(
                "Port {port}\nHostName {address}\nIdentityFile {at}/user\nIdentitiesOnly yes\n\
                 UserKnownHostsFile {at}/known_hosts\nStrictHostKeyChecking yes\n"
            ),
        )?;
        let (mut passwd, mut shadow) = (
            fs::read_to_string("/etc/passwd")?,
            fs::read_to_string("/etc/shadow")?,
        );
        for (id, (user, shell)) in (4711..).zip(USERS) {
            let home = folder.join(user);
            fs::create_dir(&home)?;
            std::os::unix::fs::chown(&home, Some(id), Some(id))?;
            passwd += &format!("{user}:x:{id}:{id}::{}:{shell}\n", home.display());
            shadow += &format!("{user}:*:19000:0:99999:7:::\n");
        }
        write("passwd", passwd)?;
        write("shadow", shadow)?;
        write(
            "group",
            fs::read_to_string("/etc/group")? + "hu:x:4711:\nhd:x:4712:\n",
        )?;
        // Not a peer: the keeper of this test would end what a lost connection leaves there, and
        // hide it.
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--propagation", "private"])
            .args(cable.as_ref().map(|_| "--net"));
        let interface = if cable.is_some() { "eth0" } else { "lo" };
        command
            .args(["sh", "-c", IN_NAMESPACE])
            .arg(&folder)
            .arg(program)
            .arg(interface);
        let mut server = command.stderr(Stdio::piped()).spawn()?;
        let mut words = BufReader::new(server.stderr.take().unwrap()).lines();
        let sshd = Self {
            server,
            folder,
            address: address.to_owned(),
            port,
            cable,
        };
        let listens = words
            .by_ref()
            .map_while(Result::ok)
            .any(|line| line.contains("Server listening on"));
        assert!(listens, "sshd has ended");
        // It would end with a closed standard error.
        std::thread::spawn(move || words.for_each(drop));
        Ok(sshd)
    }

    /// This server, for one of its users.
    pub fn host(&self, user: &str) -> Host {
        let [destination, args @ ..] = &*self.parts(user) else {
            unreachable!()
        };
        destination.parse::<Host>().unwrap().args(args)
    }

    /// The list of known hosts, with another key for this one.
    pub fn known_hosts_of_another(&self) -> std::io::Result<String> {
        let (known, other) = (
            fs::read_to_string(self.folder.join("known_hosts"))?,
            fs::read_to_string(self.folder.join("user.pub"))?,
        );
        Ok(format!(
            "{} {other}",
            known.split_whitespace().next().unwrap_or_default()
        ))
    }

    /// Makes `ssh` in the path of a command know this server, and the `other` one by the name
    /// `other`.
    pub fn configure<'a>(&self, other: &Self, command: &'a mut Command) -> &'a mut Command {
        let folder = self.folder.join("bin");
        let real = installed("ssh", "openssh-client");
        let script = format!(
            "#!/bin/sh\nat={}\nfor word; do case $word in *@other) at={};; esac; done\n\
             exec {} -F $at/ssh_config \"$@\"\n",
            self.folder.display(),
            other.folder.display(),
            real.display()
        );
        fs::create_dir_all(&folder).unwrap();
        write_program(&folder.join("ssh"), &script);
        let path = std::env::var("PATH").unwrap();
        command.env("PATH", format!("{}:{path}", folder.display()))
    }

    /// The host, and the arguments of `ssh`.
    pub fn parts(&self, user: &str) -> Vec<String> {
        vec![
            format!("ssh:{user}@sshd"),
            "-F".to_owned(),
            self.folder.join("ssh_config").display().to_string(),
        ]
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        let _ = self.server.kill(); // Fails if it has ended.
        let _ = self.server.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

/// Ignores the test unless root runs it.
pub fn needs_root(to: &str) {
    if !rustix::process::geteuid().is_root() {
        crate::installed::skip_unavailable(format!("only root may {to}"));
    }
}
