//! The requests of `rtnetlink(7)` that configure virtual cables.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};

use rustix::net::{AddressFamily, SocketFlags, SocketType};

const VETH_INFO_PEER: u16 = 1;
const HEADER: usize = size_of::<libc::nlmsghdr>();
const UP: u32 = libc::IFF_UP as u32;

/// A netlink socket. Its requests configure the network namespace in which it was opened.
pub(super) struct Netlink(OwnedFd);

impl Netlink {
    pub(super) fn open() -> io::Result<Self> {
        Ok(Self(rustix::net::socket_with(
            AddressFamily::NETLINK,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            None,
        )?))
    }

    /// Adds a veth pair. The end with index `near` stays in this namespace. The end with index
    /// `far` becomes `eth0` in `namespace`, with ARP turned off.
    pub(super) fn add_cable(
        &self,
        near: u32,
        far: u32,
        mac: [u8; 6],
        namespace: &impl AsRawFd,
    ) -> io::Result<()> {
        let far_end = [
            link(far, libc::IFF_NOARP as u32),
            attribute(libc::IFLA_IFNAME, b"eth0\0"),
            attribute(libc::IFLA_ADDRESS, &mac),
            attribute(libc::IFLA_NET_NS_FD, &namespace.as_raw_fd().to_ne_bytes()),
        ];
        let kind = [
            attribute(libc::IFLA_INFO_KIND, b"veth"),
            attribute(
                libc::IFLA_INFO_DATA,
                &attribute(VETH_INFO_PEER, &far_end.concat()),
            ),
        ];
        self.request(
            libc::RTM_NEWLINK,
            &[
                link(near, UP),
                attribute(libc::IFLA_LINKINFO, &kind.concat()),
            ],
        )
    }

    pub(super) fn set_up(&self, interface: u32) -> io::Result<()> {
        self.request(libc::RTM_SETLINK, &[link(interface, UP)])
    }

    /// Limits how many TCP segments the interface sends as one frame.
    pub(super) fn set_segments(&self, interface: u32, most: u32) -> io::Result<()> {
        self.request(
            libc::RTM_SETLINK,
            &[
                link(interface, 0),
                attribute(libc::IFLA_GSO_MAX_SEGS, &most.to_ne_bytes()),
            ],
        )
    }

    /// Adds an address in a /24 network.
    pub(super) fn add_address(&self, interface: u32, ip: Ipv4Addr) -> io::Result<()> {
        let head = [
            [libc::AF_INET as u8, 24, 0, libc::RT_SCOPE_UNIVERSE],
            interface.to_ne_bytes(),
        ]
        .concat();
        let broadcast = attribute(libc::IFA_BROADCAST, &(ip.to_bits() | 0xff).to_be_bytes());
        self.request(
            libc::RTM_NEWADDR,
            &[head, attribute(libc::IFA_LOCAL, &ip.octets()), broadcast],
        )
    }

    /// Routes 224.0.0.0/3 to the interface. That range covers the multicast addresses and the
    /// broadcast address 255.255.255.255.
    pub(super) fn add_multicast_route(&self, interface: u32) -> io::Result<()> {
        let kind = [
            libc::RT_TABLE_MAIN,
            libc::RTPROT_BOOT,
            libc::RT_SCOPE_LINK,
            libc::RTN_UNICAST,
        ];
        let head = [[libc::AF_INET as u8, 3, 0, 0], kind, [0; 4]].concat();
        let through = attribute(libc::RTA_OIF, &interface.to_ne_bytes());
        self.request(
            libc::RTM_NEWROUTE,
            &[head, attribute(libc::RTA_DST, &[224, 0, 0, 0]), through],
        )
    }

    fn request(&self, kind: u16, parts: &[Vec<u8>]) -> io::Result<()> {
        let body = parts.concat();
        let length = (HEADER + body.len()) as u32;
        let flags = (libc::NLM_F_REQUEST | libc::NLM_F_ACK | libc::NLM_F_CREATE) as u16;
        let message = [
            &length.to_ne_bytes()[..],
            &kind.to_ne_bytes(),
            &flags.to_ne_bytes(),
            &[0; 8],
            &body,
        ]
        .concat();
        rustix::io::write(&self.0, &message)?;
        let mut answer = [0; HEADER + size_of::<i32>()];
        rustix::io::read(&self.0, &mut answer)?;
        let [.., a, b, c, d] = answer;
        match i32::from_ne_bytes([a, b, c, d]) {
            0 => Ok(()),
            errno => Err(io::Error::from_raw_os_error(-errno)),
        }
    }
}

/// Builds an `ifinfomsg` that sets `flags` on the interface.
fn link(interface: u32, flags: u32) -> Vec<u8> {
    [0, interface, flags, flags].map(u32::to_ne_bytes).concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [
        &(4 + value.len() as u16).to_ne_bytes(),
        &kind.to_ne_bytes(),
        value,
    ]
    .concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}
