//! The namespaces of a test network, one for each network member. A veth pair, called a *cable*,
//! connects each namespace to this process, which acts as the network's switch.
//!
//! The switch creates a user namespace, and the other namespaces inside it. It forwards every frame
//! itself, so a network needs neither `tc`, `nft` nor netem. Only the switch and the peers keep the
//! namespaces alive, so nothing has to be removed after they exit.
//!
//! The switch forwards by IP address and the members use no ARP, because all namespaces share one
//! ARP table of only 1,024 entries.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::fs::{self, File};
use std::io;
use std::mem::MaybeUninit;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use peer_base::os::open_files;
use peer_base::os::procfs::{ProcDir, TcpRow, TcpState, set_sysctl};
use rustix::event::{Timespec, epoll};
use socket2::{Domain, Socket, Type};

use super::mounts;
use super::move_socket::{option, set_option};
use super::netlink::Netlink;
use super::refusal::{of_id_map, of_namespaces};

const LOOPBACK: u32 = 1;
/// The interface index of `eth0`. It is above the indices of the tunnel devices that some kernels
/// create in every namespace.
const ETH0: u32 = 100;
/// If the test runs as root, root's user and group id are mapped to this id inside the user
/// namespace. Peers must not run as root, because some servers refuse to run as root, and because
/// root could undo injected faults.
const NOBODY: u32 = 65_534;
/// How many bytes a cable buffers while the switch is behind with reading. `net.core.rmem_max` may
/// impose a lower limit.
const BACKLOG: usize = 4 << 20;
const PACKET_VNET_HDR: c_int = 15;
const PACKET_QDISC_BYPASS: c_int = 20;

/// The namespaces of one test network. They exist until this process and all processes inside them
/// have exited.
pub(crate) struct Fabric {
    /// The network namespace that holds the switch's end of every cable.
    hub: File,
    /// The mount namespace of which each member gets a copy.
    mounts: File,
    /// An epoll instance that watches every cable.
    cables: OwnedFd,
    netlink: Netlink,
    mac: [u8; 6],
    /// The members, keyed by the last byte of their IP address.
    members: BTreeMap<u8, MemberNamespaces>,
}

struct MemberNamespaces {
    network: File,
    name: File,
    mounts: File,
    netlink: Netlink,
    cable: Socket,
}

impl Fabric {
    /// Moves this process, which must be single-threaded, into new namespaces. Inside them,
    /// `/etc/hosts` begins with `names`, and every member has the MAC address `mac`.
    pub(crate) fn new(names: &str, mac: [u8; 6]) -> io::Result<Self> {
        open_files::raise_to(open_files::KEEPER_LIMIT);
        become_owner()?;
        let mounts = new_mounts().map_err(of_namespaces("create a mount namespace"))?;
        mounts::add_names(names).map_err(of_namespaces("mount /etc/hosts for the nodes"))?;
        let cables = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let (hub, netlink) = new_network().map_err(of_namespaces("create a network namespace"))?;
        Ok(Self {
            hub,
            mounts,
            cables,
            netlink,
            mac,
            members: BTreeMap::new(),
        })
    }

    pub(crate) fn add(&mut self, ip: Ipv4Addr, name: &str) -> io::Result<()> {
        let member = self
            .build(ip, name)
            .map_err(of_namespaces("connect a network namespace"))?;
        let number = ip.octets()[3];
        epoll::add(
            &self.cables,
            &member.cable,
            epoll::EventData::new_u64(number.into()),
            epoll::EventFlags::IN,
        )?;
        self.members.insert(number, member);
        Ok(())
    }

    fn build(&self, ip: Ipv4Addr, name: &str) -> io::Result<MemberNamespaces> {
        enter(&self.hub)?;
        // Create the packet socket without a protocol. If it had one, the later `bind` would be
        // slow, because the kernel would wait for an RCU grace period.
        let cable = Socket::new(Domain::PACKET, Type::RAW.nonblocking(), None)?;
        let (network, netlink) = new_network()?;
        unshare(libc::CLONE_NEWUTS)?;
        rustix::system::sethostname(name.as_bytes())?;
        let near = ETH0 + u32::from(ip.octets()[3]);
        self.netlink.add_cable(near, ETH0, self.mac, &network)?;
        netlink.set_up(LOOPBACK)?;
        netlink.set_up(ETH0)?;
        netlink.add_address(ETH0, ip)?;
        netlink.add_multicast_route(ETH0)?;
        plug(&cable, near)?;
        enter(&self.mounts)?;
        let mounts = new_mounts()?;
        mounts::show_interfaces()?;
        Ok(MemberNamespaces {
            network,
            name: ProcDir::Own.open("ns/uts")?,
            mounts,
            netlink,
            cable,
        })
    }

    /// Returns the paths of the namespaces that a process must enter to join a member, in the order
    /// of entering.
    pub(crate) fn namespaces(&self, member: u8) -> Vec<String> {
        let MemberNamespaces {
            mounts,
            network,
            name,
            ..
        } = &self.members[&member];
        let [mounts, network, name] =
            [mounts, network, name].map(|file| format!("fd/{}", file.as_raw_fd()));
        ["ns/user", &mounts, &network, &name]
            .map(|path| {
                ProcDir::Id(std::process::id())
                    .path(path)
                    .display()
                    .to_string()
            })
            .into()
    }

    /// Returns the non-blocking socket that carries the IPv4 frames of a member. Each frame is
    /// preceded by a `virtio_net_hdr`.
    pub(crate) fn cable(&self, member: u8) -> BorrowedFd<'_> {
        self.members[&member].cable.as_fd()
    }

    /// Returns a descriptor that is readable while any cable has a frame.
    pub(crate) fn any_cable(&self) -> BorrowedFd<'_> {
        self.cables.as_fd()
    }

    /// Returns the members whose cables have a frame. Does not wait.
    pub(crate) fn senders(&self) -> io::Result<Vec<u8>> {
        let mut events = [MaybeUninit::uninit(); 256];
        let (ready, _) = epoll::wait(&self.cables, &mut events, Some(&Timespec::default()))?;
        Ok(ready.iter().map(|event| event.data.u64() as u8).collect())
    }

    /// How many frames of a member the kernel has dropped since the last call, because its cable
    /// was full.
    pub(crate) fn take_overflow(&self, member: u8) -> u64 {
        match option(
            &self.members[&member].cable,
            libc::SOL_PACKET,
            libc::PACKET_STATISTICS,
        )
        .as_deref()
        {
            Some(&[.., a, b, c, d]) => u32::from_ne_bytes([a, b, c, d]).into(),
            _ => 0,
        }
    }

    /// Sets whether a member sends frames of at most 1,500 bytes, instead of up to 64 KiB.
    pub(crate) fn set_small_frames(&self, member: u8, is_small: bool) -> io::Result<()> {
        self.members[&member]
            .netlink
            .set_segments(ETH0, if is_small { 1 } else { u16::MAX.into() })
    }

    /// Creates a socket in a member's namespace, from the arguments of `socket(2)`. `mark`
    /// identifies the test network.
    pub(crate) fn socket(
        &self,
        member: u8,
        [domain, kind, protocol]: [i32; 3],
        mark: u32,
    ) -> io::Result<OwnedFd> {
        enter(&self.members[&member].network)?;
        let socket = Socket::new(domain.into(), kind.into(), Some(protocol.into()))?;
        socket.set_mark(mark)?;
        Ok(socket.into())
    }

    /// The local and the remote address of each TCP connection of a member.
    pub(crate) fn connections(&self, member: u8) -> io::Result<Vec<(SocketAddrV4, SocketAddrV4)>> {
        enter(&self.members[&member].network)?;
        let ipv4 = |address: SocketAddr| match address.ip().to_canonical() {
            IpAddr::V4(ip) => Some(SocketAddrV4::new(ip, address.port())),
            IpAddr::V6(_) => None,
        };
        let is_connected =
            |row: &&TcpRow| !matches!(row.state, TcpState::Listening | TcpState::Unconnected);
        let table = ProcDir::OwnThread.tcp_table();
        Ok(table
            .iter()
            .filter(is_connected)
            .filter_map(|row| ipv4(row.local).zip(ipv4(row.remote)))
            .collect())
    }
}

fn become_owner() -> io::Result<()> {
    let map = |id: u32| format!("{} {id} 1", if id == 0 { NOBODY } else { id });
    let (user, group) = (
        map(rustix::process::geteuid().as_raw()),
        map(rustix::process::getegid().as_raw()),
    );
    let refused = of_id_map();
    unshare(libc::CLONE_NEWUSER).map_err(of_namespaces("create a user namespace"))?;
    let files = [
        ("setgroups", "deny"),
        ("uid_map", &user),
        ("gid_map", &group),
    ];
    files
        .iter()
        .try_for_each(|(name, text)| fs::write(ProcDir::Own.path(name), text))
        .map_err(refused)
}

fn new_mounts() -> io::Result<File> {
    unshare(libc::CLONE_NEWNS)?;
    ProcDir::Own.open("ns/mnt")
}

fn new_network() -> io::Result<(File, Netlink)> {
    unshare(libc::CLONE_NEWNET)?;
    // These writes fail in a container whose `/proc/sys` is read-only. It is harmless if IPv6 stays
    // enabled, because the cables ignore IPv6 frames.
    let _ = set_sysctl("net/ipv6/conf/default/disable_ipv6", "1");
    let _ = set_sysctl("net/ipv4/ip_unprivileged_port_start", "0");
    // Turn off the rate limit for replies to invalid TCP segments. To reset a connection, the
    // switch injects one and needs the reply. The limit could suppress that reply right after a
    // keepalive probe.
    let _ = set_sysctl("net/ipv4/tcp_invalid_ratelimit", "0");
    // Reuse the ports of closed connections, which the kernel does by default only on loopback.
    let _ = set_sysctl("net/ipv4/tcp_tw_reuse", "1");
    Ok((ProcDir::Own.open("ns/net")?, Netlink::open()?))
}

/// Binds a packet socket to the switch's end of a cable.
fn plug(cable: &Socket, interface: u32) -> io::Result<()> {
    // A veth device defers checksums and segmentation. The `virtio_net_hdr` tells the receiver
    // which of this work is still pending.
    set_option(
        cable,
        libc::SOL_PACKET,
        PACKET_VNET_HDR,
        &1_i32.to_ne_bytes(),
    )?;
    // Bypass the interface's queue, which drops frames until the kernel has detected the carrier.
    set_option(
        cable,
        libc::SOL_PACKET,
        PACKET_QDISC_BYPASS,
        &1_i32.to_ne_bytes(),
    )?;
    cable.set_recv_buffer_size(BACKLOG)?;
    cable.set_send_buffer_size(BACKLOG)?;
    let address = libc::sockaddr_ll {
        sll_family: libc::AF_PACKET as u16,
        sll_protocol: (libc::ETH_P_IP as u16).to_be(),
        sll_ifindex: interface as i32,
        sll_hatype: 0,
        sll_pkttype: 0,
        sll_halen: 0,
        sll_addr: [0; 8],
    };
    // SAFETY: the kernel reads an address of this size.
    checked(unsafe {
        libc::bind(
            cable.as_raw_fd(),
            (&raw const address).cast(),
            size_of_val(&address) as u32,
        )
    })
}

fn enter(namespace: &File) -> io::Result<()> {
    Ok(rustix::thread::move_into_link_name_space(
        namespace.as_fd(),
        None,
    )?)
}

fn unshare(namespace: c_int) -> io::Result<()> {
    // SAFETY: a new namespace changes no memory and no descriptor.
    checked(unsafe { libc::unshare(namespace) })
}

fn checked(result: c_int) -> io::Result<()> {
    if result == 0 {
        Ok(())
    } else {
        Err(io::Error::last_os_error())
    }
}
