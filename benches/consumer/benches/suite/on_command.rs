//! The suite with a home-made harness.

mod tests;

use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

struct Redis {
    child: Child,
    directory: PathBuf,
    port: u16,
}

impl Redis {
    #[expect(clippy::disallowed_methods, reason = "such harnesses poll")]
    fn start() -> Self {
        let port = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let directory = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("redis-{port}"));
        std::fs::create_dir_all(&directory).unwrap();
        let mut command = Command::new("redis-server");
        command
            .args(["--save", "", "--port", &port.to_string()])
            .current_dir(&directory)
            .stdout(Stdio::null());
        let redis = Self {
            child: command.spawn().unwrap(),
            directory,
            port,
        };
        for _ in 0..10_000 {
            if TcpStream::connect(("127.0.0.1", port)).is_ok() {
                return redis;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        panic!("redis does not listen");
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        std::fs::remove_dir_all(&self.directory).unwrap();
    }
}
