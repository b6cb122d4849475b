//! A real ssh server with two users of its own, whose login shells are bash and dash.
//!
//! It listens on a loopback port, or in a network namespace of its own. A *cable* is the pair of
//! virtual Ethernet devices that leads to such a namespace.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use peer::prelude::*;

use crate::hosts::HostSpec;
use crate::inherited::write_program;
use crate::installed::installed;
use crate::needs;

/// Runs the server in a mount namespace, where the users exist and `/run` is empty. The
/// arguments are the server's folder (`$0`), its program (`$1`) and its network interface (`$2`).
const RUN_IN_NAMESPACE: &str = "set -e
test $2 = lo || ip link set lo up
for file in passwd shadow group; do mount --bind $0/$file /etc/$file; done
mount -t tmpfs tmpfs /run
mkdir -m 755 /run/sshd
exec $1 -D -e -f $0/sshd_config";

/// The users, and their login shells.
const USERS: [(&str, &str); 2] = [("hu", "/bin/bash"), ("hd", "/bin/dash")];

/// The user id and group id of the first user, `hu`.
pub const FIRST_USER_ID: u32 = 4711;

/// A running server, which is killed when this is dropped.
pub struct Sshd {
    server: Child,
    folder: PathBuf,
    pub address: String,
    pub port: u16,
    /// The name of the device at our end of the cable, if the server has one.
    cable: Option<String>,
}

/// Runs a shell script, and panics if any of its commands fails.
fn run_script(script: &str) {
    let status = Command::new("sh").args(["-ec", script]).status().unwrap();
    assert!(status.success(), "{script}");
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

        // The addresses are derived from a leased port, so that no other test has them. Each value
        // of the port's low byte gets a subnet of four addresses, of which an octet holds 64.
        let [high, low] = peer::free_port()?.to_be_bytes();
        let prefix = format!("10.{}.{high}", 216 + low / 64);
        let subnet_start = low % 64 * 4;
        let our_address = format!("{prefix}.{}", subnet_start + 1);
        let server_address = format!("{prefix}.{}", subnet_start + 2);

        let cable = format!("peer{:08x}", rand::random::<u32>());
        let sshd = Self::start_at(&server_address, Some(cable.clone()))?;
        let pid = sshd.server.id();
        let in_namespace = format!("nsenter --net --target {pid}");
        run_script(&format!(
            "ip link add {cable} type veth peer name eth0 netns {pid}
            ip address add {our_address}/30 dev {cable}
            ip link set {cable} up
            {in_namespace} ip address add {server_address}/30 dev eth0
            {in_namespace} ip link set eth0 up"
        ));
        Ok(sshd)
    }

    /// Connects the networks of two servers by a cable of their own, because this machine may not
    /// forward packets.
    pub fn connect_to(&self, other: &Self) {
        let pid = self.server.id();
        let other_pid = other.server.id();
        run_script(&format!(
            "nsenter --net --target {pid} ip link add eth1 type veth peer name eth1 netns \
             {other_pid}"
        ));
        self.add_route_to(other);
        other.add_route_to(self);
    }

    fn add_route_to(&self, other: &Self) {
        let ip = format!("nsenter --net --target {} ip", self.server.id());
        run_script(&format!(
            "{ip} link set eth1 up; {ip} route add {} dev eth1 src {}",
            other.address, self.address
        ));
    }

    /// The lines of an ssh configuration that reach this server as `name`.
    pub fn entry(&self, name: &str) -> String {
        let settings = fs::read_to_string(self.folder.join("ssh_config")).unwrap();
        format!("Host {name}\nUser hu\n{settings}")
    }

    /// Cuts the cable. Neither side learns of it.
    pub fn cut(&self) {
        let cable = self.cable.as_ref().unwrap();
        run_script(&format!("ip link set {cable} down"));
    }

    fn start_at(address: &str, cable: Option<String>) -> peer::Result<Self> {
        let program = installed("sshd", "openssh-server");
        needs::root("start a server with users of its own");

        let folder = std::env::temp_dir().join(peer::random_name("sshd"));
        fs::create_dir(&folder)?;
        fs::set_permissions(&folder, Permissions::from_mode(0o755))?;
        generate_key(&folder.join("host"));
        generate_key(&folder.join("user"));

        let port = peer::free_port()?;
        // Behind a cable, the address does not exist yet when the server starts.
        let listen_address = if cable.is_some() { "0.0.0.0" } else { address };
        write_server_config(&folder, listen_address, port)?;
        write_client_config(&folder, address, port)?;
        write_users(&folder)?;

        // The server is not a peer, because the keeper of this test would then end the processes
        // that a lost connection leaves on the server, and so hide them.
        let mut command = Command::new("unshare");
        command.args(["--mount", "--propagation", "private"]);
        if cable.is_some() {
            command.arg("--net");
        }
        let interface = if cable.is_some() { "eth0" } else { "lo" };
        command
            .args(["sh", "-c", RUN_IN_NAMESPACE])
            .arg(&folder)
            .arg(program)
            .arg(interface);

        let mut sshd = Self {
            server: command.stderr(Stdio::piped()).spawn()?,
            folder,
            address: address.to_owned(),
            port,
            cable,
        };
        sshd.wait_until_listening();
        Ok(sshd)
    }

    fn wait_until_listening(&mut self) {
        let mut log = BufReader::new(self.server.stderr.take().unwrap()).lines();
        let is_listening = log
            .by_ref()
            .map_while(Result::ok)
            .any(|line| line.contains("Server listening on"));
        assert!(is_listening, "sshd has ended");

        // Keep reading, because the server would end if its standard error were closed.
        std::thread::spawn(move || log.for_each(drop));
    }

    /// This server, for one of its users.
    pub fn host(&self, user: &str) -> Host {
        self.spec(user).to_host()
    }

    /// Like [`Self::host`], for a subject.
    pub fn spec(&self, user: &str) -> HostSpec {
        let config = self.folder.join("ssh_config");
        HostSpec::new(format!("ssh:{user}@sshd")).args(["-F", config.to_str().unwrap()])
    }

    /// The text of a `known_hosts` file that has a wrong key for this server.
    pub fn known_hosts_with_wrong_key(&self) -> std::io::Result<String> {
        let known_hosts = fs::read_to_string(self.folder.join("known_hosts"))?;
        let wrong_key = fs::read_to_string(self.folder.join("user.pub"))?;
        let host = known_hosts.split_whitespace().next().unwrap_or_default();
        Ok(format!("{host} {wrong_key}"))
    }

    /// A placement on this server and on `other`, with a different user on each.
    pub fn placement_with(&self, other: &Self) -> HostSpec {
        // A placement has the same arguments for all its hosts, so a wrapper of `ssh` chooses the
        // configuration by the name of the host.
        let folder = self.folder.join("bin");
        let real_ssh = installed("ssh", "openssh-client");
        let script = format!(
            "#!/bin/sh\nat={}\nfor word; do case $word in *@other) at={};; esac; done\n\
             exec {} -F $at/ssh_config \"$@\"\n",
            self.folder.display(),
            other.folder.display(),
            real_ssh.display()
        );
        fs::create_dir_all(&folder).unwrap();
        write_program(&folder.join("ssh"), &script);

        let path = std::env::var("PATH").unwrap();
        HostSpec::new("ssh:hu@sshd,hd@other").env("PATH", format!("{}:{path}", folder.display()))
    }
}

impl Drop for Sshd {
    fn drop(&mut self) {
        // The kill fails if the server has ended. No failure of this cleanup should fail the test.
        let _ = self.server.kill();
        let _ = self.server.wait();
        let _ = fs::remove_dir_all(&self.folder);
    }
}

fn generate_key(path: &Path) {
    let mut command = Command::new("ssh-keygen");
    command
        .args(["-q", "-t", "ed25519", "-N", "", "-f"])
        .arg(path);
    assert!(command.status().unwrap().success());
}

fn write_server_config(folder: &Path, listen_address: &str, port: u16) -> std::io::Result<()> {
    let keys = folder.display();
    let config = format!(
        "Port {port}\n\
         ListenAddress {listen_address}\n\
         HostKey {keys}/host\n\
         AuthorizedKeysFile {keys}/user.pub\n\
         StrictModes no\n\
         UsePAM no\n\
         PidFile none\n\
         PasswordAuthentication no\n"
    );
    fs::write(folder.join("sshd_config"), config)
}

fn write_client_config(folder: &Path, address: &str, port: u16) -> std::io::Result<()> {
    let host_key = fs::read_to_string(folder.join("host.pub"))?;
    fs::write(
        folder.join("known_hosts"),
        format!("[{address}]:{port} {host_key}"),
    )?;

    let keys = folder.display();
    let config = format!(
        "Port {port}\n\
         HostName {address}\n\
         IdentityFile {keys}/user\n\
         IdentitiesOnly yes\n\
         UserKnownHostsFile {keys}/known_hosts\n\
         StrictHostKeyChecking yes\n"
    );
    fs::write(folder.join("ssh_config"), config)
}

/// Creates the home directories of the [`USERS`], and copies of this machine's account files that
/// have those users, too.
fn write_users(folder: &Path) -> std::io::Result<()> {
    let mut passwd = fs::read_to_string("/etc/passwd")?;
    let mut shadow = fs::read_to_string("/etc/shadow")?;
    let mut group = fs::read_to_string("/etc/group")?;
    for (id, (user, shell)) in (FIRST_USER_ID..).zip(USERS) {
        let home = folder.join(user);
        fs::create_dir(&home)?;
        std::os::unix::fs::chown(&home, Some(id), Some(id))?;

        passwd += &format!("{user}:x:{id}:{id}::{}:{shell}\n", home.display());
        shadow += &format!("{user}:*:19000:0:99999:7:::\n");
        group += &format!("{user}:x:{id}:\n");
    }

    fs::write(folder.join("passwd"), passwd)?;
    fs::write(folder.join("shadow"), shadow)?;
    fs::write(folder.join("group"), group)
}
