//! A server that writes its own path to its log.

fn main() {
    std::fs::write("server.log", std::env::current_exe().unwrap().to_str().unwrap()).unwrap();
    peer::node::enter();
    loop {
        std::thread::park();
    }
}
