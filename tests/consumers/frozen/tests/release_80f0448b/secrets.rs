//! `peer::secrets`, and the secrets that need no naming.

use peer::prelude::*;
use peer::secrets;

use crate::support::{mark, read, run, shell, FAILED};

const TOKEN: &str = "tok-4711/x";
const PASSWORD: &str = "s3cret-0815";

#[peer_test]
fn named_secrets_and_the_passwords_of_urls_are_masked() {
    secrets::add("key-0042/y");
    secrets::add_password(String::from("admin"));

    assert_eq!(secrets::mask("GET /?key=key-0042%2Fy"), "GET /?key=***");
    assert_eq!(secrets::mask("user=admin password=admin"), "user=admin password=***");
    assert_eq!(secrets::mask(String::from("amqp://shop:tiger@localhost")), "amqp://shop:***@localhost");
}

#[peer_test]
#[ignore = "other tests run it"]
async fn input() -> peer::Result {
    secrets::add(TOKEN);
    let options = shell(r#"echo "login $TOKEN $DB_PASSWORD""#).env_var("TOKEN", TOKEN).env_var("DB_PASSWORD", PASSWORD);
    let server = ct_peer!(options).await?;

    assert_eq!(server.output()[0].to_string(), format!("login {TOKEN} {PASSWORD}"));
    mark("the test reads the secrets");
    Err(format!("{TOKEN} is refused").into())
}

#[peer_test]
fn a_failed_test_shows_no_secret() {
    let run = run("secrets::input", &[], FAILED);
    assert_eq!(run.marks(), ["the test reads the secrets"]);

    let bundle = run.bundle("secrets::input");
    assert!(read(bundle.join("timeline.jsonl")).contains("login *** ***"));
    for file in [run.directory.join("output"), bundle.join("summary.json"), bundle.join("timeline.jsonl")] {
        let text = read(&file);
        assert!(!text.contains(TOKEN) && !text.contains(PASSWORD), "{}: {text}", file.display());
    }
}
