//! The tests that the benchmark times. Each creates a table and reads from it.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use peer::prelude::*;

const INITDB: [&str; 4] = ["--no-sync", "--auth=trust", "--username=postgres", "--locale=C"];
const SERVER: [&str; 8] = ["-D", "data", "-h", "127.0.0.1", "-k", "", "-c", "fsync=off"];
const READY: &str = "ready to accept connections";

fn work(port: u16, table: &str) {
    let query = format!("CREATE TABLE {table} AS SELECT generate_series(1, 100); SELECT count(*) FROM {table}");
    let mut psql = Command::new("psql");
    let output =
        psql.args(["-h", "127.0.0.1", "-U", "postgres", "-qAtX", "-p", &port.to_string(), "-c", &query]).output();
    assert_eq!(output.unwrap().stdout, b"100\n");
}

macro_rules! fifty {
    ($test:ident) => {
        fifty!($test: a0 a1 a2 a3 a4 a5 a6 a7 a8 a9 b0 b1 b2 b3 b4 b5 b6 b7 b8 b9 c0 c1 c2 c3 c4 c5 c6 c7 c8 c9
            d0 d1 d2 d3 d4 d5 d6 d7 d8 d9 e0 e1 e2 e3 e4 e5 e6 e7 e8 e9);
    };
    ($test:ident: $($name:ident)*) => { $($test!($name);)* };
}

fn initdb(data: &Path) {
    assert!(Command::new("initdb").args(INITDB).arg(data).stdout(Stdio::null()).status().unwrap().success());
}

/// A test without `peer`, whose data directory `prepare` creates.
fn with_command(prepare: fn(&Path)) {
    use std::io::{BufRead, BufReader};
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("postgres-{}", std::process::id()));
    std::fs::create_dir(&folder).unwrap();
    prepare(&folder.join("data"));
    let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let mut postgres = Command::new("postgres");
    postgres.args(SERVER).args(["-p", &port.to_string()]).current_dir(&folder).stderr(Stdio::piped());
    let mut server = postgres.spawn().unwrap();
    let mut log = BufReader::new(server.stderr.take().unwrap()).lines();
    assert!(log.any(|line| line.unwrap().contains(READY)));
    work(port, "numbers");
    assert!(Command::new("sh").args(["-c", &format!("kill -INT {}", server.id())]).status().unwrap().success());
    server.wait().unwrap();
    std::fs::remove_dir_all(folder).unwrap();
}

mod command_initdb {
    macro_rules! one {
        ($name:ident) => {
            #[test]
            fn $name() {
                super::with_command(super::initdb);
            }
        };
    }
    fifty!(one);
}

mod command_copy {
    use super::*;

    /// The template is kept between runs, so its `initdb` is not timed.
    fn copy(data: &Path) {
        let template = Path::new(env!("CARGO_TARGET_TMPDIR")).join("postgres-template");
        if !template.exists() {
            initdb(data);
            // The rename fails if another test was faster.
            let _ = std::fs::rename(data, &template).or_else(|_| std::fs::remove_dir_all(data));
        }
        assert!(Command::new("cp").arg("-a").args([&template, data]).status().unwrap().success());
    }

    macro_rules! one {
        ($name:ident) => {
            #[test]
            fn $name() {
                with_command(copy);
            }
        };
    }
    fifty!(one);
}

async fn prepared() -> peer::Result<PathBuf> {
    let data = priv_dir()?.join("data");
    let initdb = ct_peer!({ program: ("initdb", INITDB), args: [&data] }).await?;
    assert_eq!(initdb.gone().await, Reason::Exited(0));
    Ok(data)
}

async fn serve(data: &Path) -> peer::Result<u16> {
    let port = free_port()?;
    let shutdown = Shutdown::Signal(Signal::Int, Duration::from_secs(10));
    ct_peer!({ program: ("postgres", SERVER), args: ["-p", port], own_dir: true, files: [data], ready: Ready::Line(READY), shutdown: shutdown })
        .await?;
    Ok(port)
}

#[peer_group]
mod shared_server {
    use super::*;

    #[init_per_group(shared)]
    async fn start() -> peer::Result<u16> {
        serve(&prepared().await?).await
    }

    macro_rules! one {
        ($name:ident) => {
            #[peer_test]
            fn $name(port: &u16) {
                work(*port, stringify!($name));
            }
        };
    }
    fifty!(one);
}

#[peer_group]
mod prepared_directory {
    use super::*;

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Template(PathBuf);

    #[init_per_group(shared)]
    async fn prepare() -> peer::Result<Template> {
        prepared().await.map(Template)
    }

    macro_rules! one {
        ($name:ident) => {
            #[peer_test]
            async fn $name(template: &Template) -> peer::Result {
                work(serve(&template.0).await?, "numbers");
                Ok(())
            }
        };
    }
    fifty!(one);
}
