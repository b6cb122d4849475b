//! A service that stores the body of each `POST /orders` in PostgreSQL: `shop PORT`.
//!
//! It stands for your own service, and knows nothing of `peer`. To build without dependencies, it
//! handles just enough HTTP for curl, and reaches the database in `DATABASE_URL` through `psql`.

use std::env;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result<()> {
    let port: u16 = env::args().nth(1).ok_or("usage: shop PORT")?.parse()?;
    let database_url = env::var("DATABASE_URL").map_err(|_| "DATABASE_URL is not set")?;

    let listener = TcpListener::bind(("127.0.0.1", port))?;
    for client in listener.incoming() {
        if let Err(error) = serve(&client?, &database_url) {
            eprintln!("ERROR a request failed: {error}");
        }
    }
    Ok(())
}

fn serve(mut client: &TcpStream, database_url: &str) -> Result<()> {
    let mut request = BufReader::new(client);
    let mut request_line = String::new();
    if request.read_line(&mut request_line)? == 0 {
        // A readiness probe connects and sends nothing.
        return Ok(());
    }
    let body = read_body(&mut request)?;

    let status = if request_line.starts_with("POST /orders ") {
        store_order(database_url, &body)?;
        "201 Created"
    } else {
        "404 Not Found"
    };
    write!(client, "HTTP/1.0 {status}\r\n\r\n")?;
    Ok(())
}

/// Reads the headers, and returns the body that follows them.
fn read_body(request: &mut impl BufRead) -> Result<String> {
    let mut length = 0;
    for header in request.lines() {
        let header = header?.to_lowercase();
        if header.is_empty() {
            break;
        }
        if let Some(value) = header.strip_prefix("content-length:") {
            length = value.trim().parse()?;
        }
    }

    let mut body = String::new();
    request.take(length).read_to_string(&mut body)?;
    Ok(body)
}

fn store_order(database_url: &str, item: &str) -> Result<()> {
    let mut psql = Command::new("psql")
        .args(["--no-psqlrc", "--set=ON_ERROR_STOP=1"])
        .arg(format!("--set=item={item}"))
        .arg(database_url)
        .stdin(Stdio::piped())
        .spawn()?;

    // psql quotes the variable, but only in statements from its input.
    let input = psql.stdin.as_mut().expect("the input is a pipe");
    let written = input.write_all(b"INSERT INTO orders (item) VALUES (:'item');");
    let status = psql.wait()?;
    if !status.success() {
        return Err(format!("psql failed: {status}").into());
    }
    Ok(written?)
}
