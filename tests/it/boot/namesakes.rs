//! Nodes with the same name on different hosts: the name of a node is `name@host`.

use std::path::PathBuf;

use peer::prelude::*;
use support::*;

#[remote]
fn directory() -> PathBuf {
    std::env::current_dir().unwrap()
}

#[remote]
async fn meet() -> Result<(), String> {
    peer::barrier("all")
        .timeout(DEADLINE)
        .await
        .map_err(|error| error.to_string())
}

fn on(name: &str, host: &str) -> StartOptions {
    StartOptions::new().name(name).host(host).own_dir(true)
}

#[remote]
async fn is_taken(name: String, host: String) -> bool {
    peer::start_link(on(&name, &host))
        .await
        .is_err_and(|error| error.is_name_in_use())
}

#[peer_test]
async fn each_has_its_own_reservation_directory_and_place_at_a_barrier() -> peer::Result {
    let (name, mut boots) = (ct_peer_name!(), peer::BootNotices::new());
    let one = peer::start_link(on(&name, "one")).await?;
    let two = peer::start_link(on(&name, "two").wait_boot(boots.tagged("two"))).await?;
    assert_eq!(boots.recv().await?.name, name);
    assert_eq!(
        [one.node(), two.node()],
        [format!("{name}@one"), format!("{name}@two")]
    );
    assert_eq!([one.name(), two.name()], [&name, &name]);
    let folders = [
        one.call(directory, ()).await?,
        two.call(directory, ()).await?,
    ];
    assert_eq!(
        folders,
        [name.clone(), two.node()].map(|label| peer::priv_dir().unwrap().join(label))
    );
    assert_eq!(two.priv_dir()?.canonicalize()?, folders[1]);

    let test = peer::barrier("all").timeout(DEADLINE);
    let met = tokio::try_join!(
        one.call(meet, ()).timeout(DEADLINE),
        two.call(meet, ()).timeout(DEADLINE),
        test
    )?;
    assert_eq!(met, (Ok(()), Ok(()), ()));

    assert!(
        refused(peer::start_link(on(&name, "two")))
            .await
            .is_name_in_use()
    );
    for (host, expected) in [("two", true), ("three", false)] {
        assert_eq!(
            one.call(is_taken, (name.clone(), host.to_owned()))
                .timeout(DEADLINE)
                .await?,
            expected
        );
    }
    one.stop().await?;
    two.stop().await?;
    let again = peer::start_link(on(&name, "two")).await?;
    assert_eq!(again.call(directory, ()).await?, folders[1]);
    Ok(())
}

#[peer_test]
#[ignore = "run by `the_console_tells_them_apart`"]
async fn driven_console() -> peer::Result {
    for host in ["one", "two"] {
        peer::start_link(on(&variable("PEER_TEST_NAME"), host))
            .await?
            .call(say, (format!("on {host}"),))
            .await?;
    }
    Ok(())
}

#[test]
fn the_console_tells_them_apart() {
    let name = peer::random_name("lambda");
    let ran = run(driven!("driven_console").env("PEER_TEST_NAME", &name)).passed();
    ran.says(&[&format!("{name} | on one"), &format!("{name}@two | on two")]);
}
