//! The server of the verdict matrix, as a node or as a program. Its argument is the port of its
//! test.
#![allow(
    missing_docs,
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "tests"
)]

mod dying;

#[peer::remote]
async fn hang() {
    std::future::pending().await
}

fn main() {
    let _node = peer::node::enter();
    println!("ready");
    dying::await_death(std::env::args().nth(1).unwrap().parse().unwrap());
    loop {
        std::thread::park();
    }
}
