//! `Ready::Http`: the status of a URL says when a program is ready.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use super::ready::{becomes_ready, text, times_out};
use super::*;

/// Prints each request, and answers it with the content of a file.
#[test]
#[ignore = "run by the tests of this file"]
fn driven_server() {
    for stream in TcpListener::bind(variable("PEER_TEST_ADDRESS")).unwrap().incoming() {
        let mut stream = stream.unwrap();
        let lines = BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        println!("{}", lines.collect::<Vec<_>>().join("|"));
        // Fails if the client only connected.
        let _ = stream.write_all(&std::fs::read(variable("PEER_TEST_RESPONSE")).unwrap());
    }
}

/// The options of a server at `address`, whose response is the file `response` in `folder`.
fn server(folder: &Folder, address: &str, response: &str) -> StartOptions {
    std::fs::write(folder.path("response"), response).unwrap();
    let script = r#"exec "$1" --ignored --exact program::http::driven_server --nocapture"#;
    shell(script, [text(&std::env::current_exe().unwrap())])
        .env([("PEER_TEST_ADDRESS", address), ("PEER_TEST_RESPONSE", text(&folder.path("response")))])
}

const LOADING: &str = "HTTP/1.1 503 Loading\r\nContent-Length: 0\r\n\r\n";

#[peer_test]
async fn a_server_is_ready_when_its_status_says_so() -> peer::Result {
    let (folder, port) = (Folder::new(), peer::free_port()?);
    let options = server(&folder, &format!("127.0.0.1:{port}"), LOADING);
    let options = options.ready(Ready::Http(format!("me:secret@localhost:{port}/health?full")));
    let respond = || std::fs::write(folder.path("response"), "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.0 204\r\n").unwrap();
    let peer = becomes_ready(options, respond).await?;
    printed(&peer, &format!("GET /health?full HTTP/1.1|Host: localhost:{port}|")).await;
    printed(&peer, "|Authorization: Basic bWU6c2VjcmV0|").await;
    assert!(!format!("{:?}", peer.options()).contains("secret"));
    Ok(())
}

#[peer_test]
async fn another_status_can_mean_ready() -> peer::Result {
    let (folder, address) = (Folder::new(), format!("127.0.0.1:{}", peer::free_port()?));
    let options = server(&folder, &address, "HTTP/1.1 401 Unauthorized\r\n\r\n");
    let peer = peer::start_link(patient(options.ready(Ready::HttpStatus(&address, 401)))).await?;
    Ok(peer.restart().await?)
}

#[peer_test]
async fn a_time_out_reports_the_last_response() -> peer::Result {
    let (folder, address) = (Folder::new(), format!("127.0.0.1:{}", peer::free_port()?));
    let cases: [(Ready, &str, &[&str]); 5] = [
        (Ready::Http(&address), LOADING, &["a status from 200 to 299 of", "the last status: 503 Loading"]),
        (Ready::Http(&address), "HTTP/1.1 302 Found\r\n\r\n", &["302 Found", "`Ready::HttpStatus(url, 302)`"]),
        (Ready::HttpStatus(&address, 204), "HTTP/1.1 200 OK\r\n\r\n", &["the status 204 of", "200 OK"]),
        (Ready::Http(&address), "-ERR unknown command\r\n", &["not HTTP/1: \"-ERR unknown command"]),
        (Ready::Http(&address), "", &["closed the connection without a status"]),
    ];
    for (ready, response, said) in cases {
        times_out(server(&folder, &address, response).ready(ready), said).await;
    }
    Ok(())
}

#[peer_test]
async fn an_earlier_server_is_refused_whatever_it_answers() -> peer::Result {
    let port = peer::free_port()?;
    let _earlier = TcpListener::bind(("127.0.0.1", port))?;
    for host in ["127.0.0.1", "localhost", "0.0.0.0"] {
        let options = shell("exec sleep 1000", []).ready(Ready::Http(format!("http://{host}:{port}/")));
        let error = refused(peer::start_link(options)).await;
        assert!(error.is_bad_option(), "{error}");
        says(&error, &[&format!("another process already listens on 127.0.0.1:{port}")]);
    }
    Ok(())
}

#[peer_test]
async fn what_cannot_work_is_refused_by_name() {
    let elsewhere = |ready| shell("", []).on(peer::Host::ssh("never-contacted.invalid")).ready(ready);
    for (options, said) in [
        (shell("", []).ready(Ready::Http("https://localhost:1/")), "does not speak TLS; use `Ready::Tcp`"),
        (shell("", []).ready(Ready::Http("/health")), "write a URL such as"),
        (shell("", []).ready(Ready::HttpStatus("localhost:1", 2000)), "between 200 and 599"),
        (shell("", []).ready(Ready::Unix("")), "the path is empty"),
        (shell("", []).ready(Ready::Unix("a\0b")), "NUL byte"),
        (elsewhere(Ready::Http("[::1]:1")), "it checks this machine"),
        (elsewhere(Ready::Unix("socket")), "it checks this machine"),
    ] {
        let error = refused(peer::start_link(options)).await;
        assert!(error.is_bad_option(), "{error}");
        says(&error, &["option `ready", said]);
    }
}
