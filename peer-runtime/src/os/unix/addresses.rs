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

/// Returns the same addresses as [`local_addresses`], each with the name of its interface.
pub(crate) fn interface_addresses() -> Vec<(String, IpAddr)> {
    let mut list: *mut libc::ifaddrs = ptr::null_mut();
    // SAFETY: the function only writes a pointer to `list`.
    let status = unsafe { libc::getifaddrs(&raw mut list) };
    if status != 0 {
        return Vec::new();
    }

    let mut addresses = Vec::new();
    // SAFETY: `getifaddrs` has succeeded, so `list` is a valid linked list, and it is freed exactly
    // once. Each address is null or valid for its family. Each name is NUL-terminated.
    unsafe {
        let mut next = list;
        while let Some(interface) = next.as_ref() {
            let is_up = interface.ifa_flags & libc::IFF_UP.cast_unsigned() != 0;
            if is_up && let Some(ip) = read_ip(interface.ifa_addr) {
                let name = CStr::from_ptr(interface.ifa_name).to_string_lossy();
                addresses.push((name.into_owned(), ip));
            }
            next = interface.ifa_next;
        }
        libc::freeifaddrs(list);
    }

    addresses.retain(|(_, ip)| !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()));
    addresses
}

/// Returns `None` if `address` is null, or is no IP address.
///
/// # Safety
/// `address` must be null, or point to a value of the type that its `sa_family` specifies.
unsafe fn read_ip(address: *const libc::sockaddr) -> Option<IpAddr> {
    // SAFETY: the pointer is checked for null, and cast to the type that its `sa_family` specifies.
    unsafe {
        match i32::from(address.as_ref()?.sa_family) {
            libc::AF_INET => {
                let address = address.cast::<libc::sockaddr_in>().read_unaligned();
                Some(Ipv4Addr::from_bits(u32::from_be(address.sin_addr.s_addr)).into())
            }
            libc::AF_INET6 => {
                let address = address.cast::<libc::sockaddr_in6>().read_unaligned();
                Some(Ipv6Addr::from(address.sin6_addr.s6_addr).into())
            }
            _ => None,
        }
    }
}
