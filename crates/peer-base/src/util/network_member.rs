//! The names of the members of a test network. A member's number is the last byte of its address.

/// The member number of the test process.
pub const TEST_MEMBER: u8 = 254;

pub fn member_name(number: u8) -> String {
    if number == TEST_MEMBER {
        "test".to_owned()
    } else {
        format!("n{number}")
    }
}
