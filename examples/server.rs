//! A key-value store that speaks lines over TCP. It has its own `main` and argument parser, and can
//! run as a peer.
//!
//! Run `cargo run --example server -- --port 7000`, and send it the lines `set colour blue`,
//! `get colour` and `quit 0` from another terminal. As a node it also answers the `#[remote]`
//! functions below: `tests/it/boot/exec.rs` starts, calls and stops it.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a server prints to its terminal"
)]

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError, mpsc};
use std::thread;

use peer::node::Node;
use peer::remote;

static ROWS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
static PORT: OnceLock<u16> = OnceLock::new();

fn table() -> MutexGuard<'static, BTreeMap<String, String>> {
    ROWS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the number of rows.
#[remote]
fn rows() -> usize {
    table().len()
}

/// Returns the value of a row. Panics if the row does not exist.
#[remote]
fn row(key: String) -> String {
    table()[&key].clone()
}

/// Returns the port of the server, once it listens.
#[remote]
fn port() -> Option<u16> {
    PORT.get().copied()
}

/// Returns the arguments as the server's own parser sees them.
#[remote]
fn arguments() -> Vec<String> {
    std::env::args().skip(1).collect()
}

fn main() -> ExitCode {
    let node = peer::node::enter_booting();
    match run(&node) {
        Ok(status) => status,
        Err(error) => {
            eprintln!("server: {error}\nusage: server [--port PORT] [--load FILE]");
            ExitCode::from(2)
        }
    }
}

fn run(node: &Node) -> Result<ExitCode, String> {
    let options = Options::parse()?;
    let listener = listen(&options, node).map_err(|error| format!("cannot listen: {error}"))?;
    Ok(serve(&listener))
}

/// The options on the command line.
#[derive(Default)]
struct Options {
    port: u16,
    /// A file with a line `key value` for each initial row.
    load: Option<String>,
}

impl Options {
    fn parse() -> Result<Self, String> {
        let mut options = Self::default();
        let mut arguments = std::env::args().skip(1);
        while let Some(argument) = arguments.next() {
            let value = arguments.next().ok_or(format!("{argument} has no value"))?;
            match argument.as_str() {
                "--port" => {
                    options.port = value
                        .parse()
                        .map_err(|error| format!("--port {value}: {error}"))?;
                }
                "--load" => options.load = Some(value),
                _ => return Err(format!("unknown argument {argument}")),
            }
        }
        Ok(options)
    }
}

/// Loads the rows and listens. Marks the node as started only after that.
fn listen(options: &Options, node: &Node) -> io::Result<TcpListener> {
    if let Some(path) = &options.load {
        load_rows(path)?;
    }

    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, options.port))?;
    let address = listener.local_addr()?;
    println!("listening on {address} with {} rows", rows());

    PORT.get_or_init(|| address.port());
    peer::node::on_stop(|| println!("stopping with {} rows", rows()));
    node.started();
    Ok(listener)
}

fn load_rows(path: &str) -> io::Result<()> {
    let text = std::fs::read_to_string(path)?;
    let mut table = table();
    for line in text.lines() {
        if let Some((key, value)) = line.split_once(' ') {
            table.insert(key.to_owned(), value.to_owned());
        }
    }
    Ok(())
}

/// Serves until a client sends `quit STATUS`, and returns that status.
fn serve(listener: &TcpListener) -> ExitCode {
    let Ok(listener) = listener.try_clone() else {
        return ExitCode::FAILURE;
    };
    let (quit, quit_requests) = mpsc::channel();
    thread::spawn(move || accept_clients(&listener, &quit));

    match quit_requests.recv() {
        Ok(status) => ExitCode::from(status),
        Err(_) => ExitCode::FAILURE,
    }
}

/// Starts a thread for each client.
fn accept_clients(listener: &TcpListener, quit: &mpsc::Sender<u8>) {
    for client in listener.incoming().flatten() {
        let quit = quit.clone();
        thread::spawn(move || {
            // An error means that the client has hung up, which affects no other client.
            let _ = handle_client(&client, &quit);
        });
    }
}

fn handle_client(mut client: &TcpStream, quit: &mpsc::Sender<u8>) -> io::Result<()> {
    for line in BufReader::new(client).lines() {
        let line = line?;
        let words: Vec<&str> = line.splitn(3, ' ').collect();
        match words[..] {
            ["set", key, value] => {
                table().insert(key.to_owned(), value.to_owned());
                writeln!(client, "ok")?;
            }
            ["get", key] => {
                let value = table().get(key).cloned().unwrap_or_default();
                writeln!(client, "{value}")?;
            }
            ["quit", status] => {
                // Fails only after an earlier `quit`: the process is already exiting.
                let _ = quit.send(status.parse().unwrap_or(1));
            }
            _ => writeln!(client, "what?")?,
        }
    }
    Ok(())
}
