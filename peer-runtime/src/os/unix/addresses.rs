//! The network addresses of this machine.

use std::ffi::CStr;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ptr;

/// Returns the addresses of all interfaces that are up, except link-local IPv6 addresses.
pub(crate) fn local_addresses() -> Vec<IpAddr> {
    interface_addresses()
        .into_iter()
        .map(|(_, address)| address)
        .collect()
}

/// Returns the same addresses as `addresses`, each with the name of its interface.
pub(crate) fn interface_addresses() -> Vec<(String, IpAddr)> {
    let mut list: *mut libc::ifaddrs = ptr::null_mut();
    let mut found = Vec::new();
    // SAFETY: if `getifaddrs` succeeds, `list` is a valid linked list, and it is freed exactly
    // once. Each address is cast to the type that its `sa_family` specifies. Each name is
    // NUL-terminated.
    unsafe {
        if libc::getifaddrs(&raw mut list) != 0 {
            return found;
        }
        let mut next = list;
        while let Some(interface) = next.as_ref() {
            next = interface.ifa_next;
            let Some(address) = interface.ifa_addr.as_ref() else {
                continue;
            };
            if interface.ifa_flags & libc::IFF_UP.cast_unsigned() == 0 {
                continue;
            }
            let name = CStr::from_ptr(interface.ifa_name)
                .to_string_lossy()
                .into_owned();
            match i32::from(address.sa_family) {
                libc::AF_INET => {
                    let address = interface
                        .ifa_addr
                        .cast::<libc::sockaddr_in>()
                        .read_unaligned();
                    found.push((
                        name,
                        IpAddr::V4(Ipv4Addr::from_bits(u32::from_be(address.sin_addr.s_addr))),
                    ));
                }
                libc::AF_INET6 => {
                    let address = interface
                        .ifa_addr
                        .cast::<libc::sockaddr_in6>()
                        .read_unaligned();
                    found.push((name, IpAddr::V6(Ipv6Addr::from(address.sin6_addr.s6_addr))));
                }
                _ => {}
            }
        }
        libc::freeifaddrs(list);
    }
    found.retain(|(_, address)| !matches!(address, IpAddr::V6(ip) if ip.is_unicast_link_local()));
    found
}
