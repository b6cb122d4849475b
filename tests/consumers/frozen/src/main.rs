//! A server that builds with every release. `tests/server.rs` starts it.

#[peer::remote]
fn divide(a: u32, b: u32) -> u32 {
    a / b
}

#[peer::remote]
fn directory() -> std::path::PathBuf {
    peer::priv_dir().unwrap()
}

#[peer::remote]
async fn relay() {
    std::thread::spawn(|| peer::barrier("ready").wait().unwrap());
    let word = peer::mailbox::<String>("in").recv().await.unwrap();
    peer::node::origin().unwrap().send("out", word + "!");
}

#[peer::remote]
fn survive_a_panic() -> bool {
    std::thread::spawn(|| panic!("harmless")).join().is_err()
}

fn main() {
    let node: peer::node::Node = peer::node::enter_booting();
    peer::node::on_stop(|| println!("flushed"));
    println!("serving");
    node.started();
    while peer::node::is_node() {
        std::thread::park();
    }
}
