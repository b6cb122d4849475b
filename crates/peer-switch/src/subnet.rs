//! The addresses of a network.

use std::fmt;
use std::net::Ipv4Addr;
use std::ops::Range;

pub use peer_base::util::network_member::{TEST_MEMBER, member_name};
use serde::{Deserialize, Serialize};

/// The range of member numbers that nodes can have.
pub const NODE_MEMBERS: Range<u8> = 1..TEST_MEMBER;

/// The subnet `198.19.N.0/24`. RFC 2544 reserves these addresses for tests, so they cannot shadow a
/// real host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subnet(pub u8);

impl Subnet {
    pub(crate) fn containing(ip: Ipv4Addr) -> Option<Self> {
        let [198, 19, number, _] = ip.octets() else {
            return None;
        };
        Some(Self(number))
    }

    pub fn ip(self, member: u8) -> Ipv4Addr {
        Ipv4Addr::new(198, 19, self.0, member)
    }

    /// Returns the member number of an address in this subnet.
    pub(crate) fn member(self, ip: Ipv4Addr) -> Option<u8> {
        (Self::containing(ip) == Some(self)).then(|| ip.octets()[3])
    }

    /// Whether this is a broadcast or multicast address, whose frames go to every member.
    pub(crate) fn is_for_all_members(self, ip: Ipv4Addr) -> bool {
        ip.is_multicast() || ip.is_broadcast() || ip == self.ip(u8::MAX)
    }
}

impl fmt::Display for Subnet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/24", self.ip(0))
    }
}
