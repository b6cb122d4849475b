//! One member of the store: `raft-store ID CLIENT_ADDRESS MEMBER_ADDRESS..`. Its log is in the
//! working directory.

fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    raft_example::serve(&arguments)
}
