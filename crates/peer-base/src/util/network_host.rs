//! The names of the hosts in a test network. A host number is the last byte of an IP address.

/// The host number of the test process.
pub const CLIENT: u8 = 254;

pub fn host_name(host: u8) -> String {
    if host == CLIENT {
        "test".to_owned()
    } else {
        format!("n{host}")
    }
}
