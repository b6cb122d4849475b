//! The shared functions of two test files. They fail as `STYLES_MODE` says.

use peer::prelude::*;

use crate::support::{self, Guard, Server, record};

fn mode() -> String {
    std::env::var("STYLES_MODE").unwrap()
}

#[peer::shared]
pub fn server(name: &str) -> String {
    let server = Server::start(Guard::None, &[]);
    let directory = priv_dir().unwrap();
    std::fs::write(directory.join("server.log"), "a line in a file").unwrap();
    std::fs::write(directory.join("table"), "data").unwrap();
    record(&format!(
        "{name} {} {} {}",
        server.ask("ping").unwrap(),
        std::process::id(),
        directory.display()
    ));
    peer::at_end(|has_passed| record(&format!("end {has_passed}")));
    server.address.clone()
}

/// The tests reach the server only through this function.
#[peer::shared]
pub async fn schema(mut version: u32, (_, _): (u8, u8)) -> anyhow::Result<String> {
    let address = server("server");
    version += 1;
    record(&format!("schema {version}"));
    match &*mode() {
        "fails" => anyhow::bail!("the migration has failed\nthere is no such column"),
        "skips" => skip("no database here"),
        "init_hangs" => std::future::pending().await,
        _ => Ok(address),
    }
}

pub async fn test(version: u32) -> anyhow::Result<()> {
    let address = schema(version, (0, 0)).await?;
    record("test");
    let name = peer::test_name();
    peer::at_end(move |has_passed| record(&format!("after {name} {has_passed}")));
    match &*mode() {
        "test_hangs" => std::future::pending().await,
        "unnoticed" => drop(support::ask(&address, "abort later")),
        "warns" => drop(support::ask(&address, "panic")),
        "wrong" => {
            support::ask(&address, "the reason").and_then(|_| anyhow::bail!("a wrong note"))?
        }
        request => _ = support::ask(&address, request)?,
    }
    Ok(())
}
