//! Serves a directory on loopback as Jenkins serves the artifacts of a job.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::{fs, thread};

/// The default of Jenkins's `hudson.model.DirectoryBrowserSupport.CSP`.
const JENKINS_POLICY: &str =
    "sandbox allow-same-origin; default-src 'none'; img-src 'self'; style-src 'self';";

/// The one file that is served without the policy, so that its script can look into the others.
pub(crate) const PROBE_FILE: &str = "probe.html";

/// Serves `directory` until this process exits, and returns the address.
pub(crate) fn serve(directory: &Path) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();

    let directory = directory.to_owned();
    thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let directory = directory.clone();
            // The browser may open a connection that it never uses, or close one early.
            thread::spawn(move || answer(&connection, directory));
        }
    });
    address
}

fn answer(mut connection: &TcpStream, directory: PathBuf) -> io::Result<()> {
    let lines = BufReader::new(connection).lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let path = head.first().and_then(|line| line.split(' ').nth(1));
    let path = path.unwrap_or_default().trim_start_matches('/');

    let (status, body) = match fs::read(directory.join(path)) {
        Ok(body) if !path.contains("..") => ("200 OK", body),
        _ => ("404 Not Found", Vec::new()),
    };
    let kind = if path.ends_with(".css") {
        "css"
    } else {
        "html"
    };
    let mut response = format!(
        "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Type: text/{kind}\r\n\
         Content-Length: {}\r\n",
        body.len()
    );
    if path != PROBE_FILE {
        response += &format!("Content-Security-Policy: {JENKINS_POLICY}\r\n");
    }
    response += "\r\n";
    connection.write_all(&[response.as_bytes(), &body].concat())
}
