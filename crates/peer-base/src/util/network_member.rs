//! The names of the hosts in a test network. A host number is the last byte of an IP address.

/// The host number of the test process.
pub const TEST_MEMBER: u8 = 254;

pub fn member_name(host: u8) -> String {
    if host == TEST_MEMBER {
        "test".to_owned()
    } else {
        format!("n{host}")
    }
}
