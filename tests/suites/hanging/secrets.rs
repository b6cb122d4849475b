//! Tests that fail in every way, after they and their peers have spread secrets.

use std::io::Write;

use peer::history::{History, Registers};
use peer::prelude::*;

/// Returns a secret that only this test knows. No source line has its first word.
fn made_up(kind: &str) -> String {
    let (word, test) = (std::env::var("WORD").unwrap(), peer::random_name(kind));
    format!("{word}/\"'é <&\\ {test} {word}")
}

/// Returns a text with a named secret in three spellings, and with a URL that nobody has named.
fn text() -> String {
    let token = made_up("token");
    peer::secrets::add(&token);
    let encoded = token.replace('/', "%2F").replace(' ', "+");
    let word = std::env::var("WORD").unwrap();
    format!("seen {token} {token:?} {encoded} db://postgres:{word}-url@localhost")
}

/// Starts a server that writes its arguments to its output and its files, and then runs `rest`.
fn server(rest: &str) -> peer::Start {
    let script = format!(
        r#"printf 'ERROR %s\n' "$@" "$DB_PASSWORD" | tee server.log; printf '\0%s' "$@" >data
        printf 'ERROR %186s%s\n' . "$DB_PASSWORD"; {rest}"#
    );
    ct_peer!({
        program: ("sh", ["-c", &script, "sh"]),
        args: [text(), "--password".to_owned(), made_up("flag")],
        env: [("DB_PASSWORD", made_up("variable"))],
        own_dir: true,
        input: Input::Fed,
        ready: Ready::Line("is up"),
    })
}

const SERVE: &str = "echo is up; read _; kill -ABRT $$";

#[remote]
fn refuse(text: String) {
    panic!("{text}")
}

#[peer_test]
async fn boot() -> peer::Result {
    server("exit 1").await?;
    Ok(())
}

#[peer_test(retries = 1)]
async fn assertion() {
    server(SERVE).await.unwrap();
    peer::comment(text());
    writeln!(peer::test_writer(), "{}", text()).unwrap();
    assert_eq!(text(), "");
}

#[peer_test]
async fn error() -> peer::Result {
    Err(text().into())
}

#[peer_test]
async fn poll() -> peer::Result {
    let text = text();
    eventually(Duration::ZERO, async || Err::<(), _>(text.clone())).await?;
    Ok(())
}

#[peer_test(timetrap = "1s")]
async fn time_out() {
    peer::comment(text());
    server(SERVE).await.unwrap();
    std::future::pending().await
}

#[peer_test]
async fn crash() -> peer::Result {
    let server = server(SERVE).await?;
    server.end_input()?;
    server.wait_for_line("never").await?;
    Ok(())
}

#[peer_test(leaks = "fail")]
async fn leak() {
    // A report shortens this command line within the password.
    let leak = r#"trap 'exit 0' TERM
        setsid sh -c 'echo is up; sleep 600; :' "$(printf %255s .)$DB_PASSWORD" & wait"#;
    server(leak).await.unwrap();
}

#[peer_test(nodes = 1)]
async fn remote_panic(nodes: Nodes) -> peer::Result {
    Ok(nodes[0].call(refuse, (text(),)).await?)
}

#[peer_test(nodes = 1, everywhere)]
async fn rank() {
    refuse(text());
}

#[peer_test]
#[should_panic(expected = "something else")]
async fn other_panic() {
    refuse(text());
}

#[peer::shared]
async fn shared_server(rest: String) -> peer::Result<String> {
    server(&rest).await?;
    Ok(text())
}

#[peer_test]
async fn shared() -> peer::Result {
    Err(shared_server(SERVE.to_owned()).await?.into())
}

#[peer_test]
async fn shared_boot() -> peer::Result {
    shared_server("exit 1".to_owned()).await?;
    Ok(())
}

#[peer_test]
async fn history() -> peer::Result {
    let history = History::<Registers<String>>::new();
    let client = history.client(0);
    client
        .write("k", text(), async { Ok::<_, String>(()) })
        .await;
    client.read("k", async { Err(text()) }).await;
    client
        .read("k", async { Ok::<_, String>(Some(text())) })
        .await;
    history.check().await
}

#[peer_group]
mod hook {
    use super::*;

    #[end_per_testcase]
    async fn end() {
        refuse(text());
    }

    #[peer_test]
    async fn after_test() {}
}

#[peer_test]
async fn exit() {
    server(SERVE).await.unwrap();
    std::process::exit(1);
}

#[peer_test]
async fn interrupt() {
    server(SERVE).await.unwrap();
    let own = rustix::process::getpid();
    rustix::process::kill_process(own, rustix::process::Signal::TERM).unwrap();
    std::future::pending().await
}

#[test]
fn without_peers() {
    refuse(text());
}

#[tokio::test]
async fn plain_panic() {
    server(SERVE).await.unwrap();
    refuse(text());
}

#[tokio::test]
async fn plain_error() -> peer::Result {
    server(SERVE).await?;
    Err(text().into())
}

#[tokio::test]
async fn plain_boot() -> Result<(), Box<dyn std::error::Error>> {
    server("exit 1").await?;
    Ok(())
}

#[tokio::test]
async fn plain_hook() {
    let previous = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        previous(info);
        writeln!(peer::test_writer(), "the own hook has run").unwrap();
    }));
    server(SERVE).await.unwrap();
    refuse(text());
}

#[peer_test(nodes = 1)]
#[should_panic(expected = "db://u:expected@h")]
async fn reads_real_values(nodes: Nodes) {
    let text = text();
    let error = nodes[0].call(refuse, (text.clone(),)).await.unwrap_err();
    assert_eq!(error.panic().unwrap().message(), text);
    assert!(error.to_string().contains("seen ***"));

    let printf = ct_peer!({ program: "printf", args: ["%s", &text] });
    assert_eq!(printf.await.unwrap().next_line().await.unwrap(), &*text);
    panic!("db://u:expected@h");
}
