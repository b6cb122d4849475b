//! Lets time pass for a service and its own PostgreSQL. Needs the features `servers` and `faults`.

use peer::Clocks;
use peer::prelude::*;
use peer::servers::postgres;

#[peer_test(nodes = 1, clocks, strict)]
async fn a_session_expires_in_the_database(nodes: Nodes) -> peer::Result {
    let db = postgres().start().await?; // unlike `database()`, this gets a clock
    let service = &nodes[0]; // stands for your service, which connects to `db.url()`
    db.sql("CREATE TABLE sessions AS SELECT now() + '1 hour' AS ends")
        .await?;
    let valid_sessions = "SELECT count(*) FROM sessions WHERE ends > now()";

    let clocks = Clocks::of([service, &db]);
    clocks.skip(Duration::from_secs(50 * 60)).await?;
    assert_eq!(db.sql(valid_sessions).await?, "1");
    clocks.skip(Duration::from_secs(10 * 60)).await?;
    assert_eq!(db.sql(valid_sessions).await?, "0");
    Ok(())
}
