//! The last step of the migration: groups with hooks, synchronous or not.

mod support;

use peer::prelude::*;
use support::{Client, Redis};

#[peer_group]
mod with_one_server {
    use super::*;

    struct Database(Client);

    #[init_per_group]
    fn connect() -> Database {
        Database(Client::new(Redis::new().port))
    }

    #[peer_test]
    fn a_fixture_may_block_on_its_own_runtime_when_it_is_dropped(database: &Database) {
        assert_eq!(database.0.ask("PING").unwrap(), "+PONG");
    }
}

#[peer_group]
mod with_hooks {
    use super::*;

    struct Database {
        client: Client,
    }

    #[init_per_testcase]
    fn connect() -> peer::Result<Database> {
        let client = Client::new(Redis::new().port);
        client.ask("SET visits 7")?;
        Ok(Database { client })
    }

    #[end_per_testcase]
    fn check(database: &Database) {
        assert_eq!(database.client.ask("INCR visits").unwrap(), ":9");
    }

    #[peer_test]
    fn a_synchronous_hook_has_no_runtime(database: &Database) {
        assert_eq!(database.client.ask("INCR visits").unwrap(), ":8");
    }
}

#[peer_group]
mod with_async_hooks {
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    struct Task(mpsc::UnboundedSender<oneshot::Sender<()>>);

    #[init_per_testcase]
    async fn spawn() -> Task {
        let (requests, mut inbox) = mpsc::unbounded_channel::<oneshot::Sender<()>>();
        tokio::spawn(async move { inbox.recv().await.unwrap().send(()) });
        Task(requests)
    }

    #[peer_test]
    fn the_task_of_a_hook_runs_beside_a_synchronous_test(task: &Task) {
        let (reply, replied) = oneshot::channel();
        task.0.send(reply).unwrap();
        replied.blocking_recv().unwrap();
    }
}

peer::main!();
