//! Holds a numbered database of an existing server for one test.

use std::sync::Once;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use super::connection::Connection;
use super::search::{self, Found, Search, URL, lease_name};
use crate::servers::blocking::{in_background, unblocked};
use crate::servers::error::{Error, ErrorKind, Result, WithKind, print_note};
use crate::servers::hold::Hold;
use crate::servers::url::Url;
use crate::servers::versions::Versions;

/// How long a test waits for a database, and after what time it says why.
const LONGEST_WAIT: Duration = Duration::from_secs(600);
const SILENT_WAIT: Duration = Duration::from_secs(2);

/// How often the holder records that it is alive.
const HEARTBEAT: Duration = Duration::from_millis(500);

pub(super) struct Lease {
    url: Url,
    connections: Search,
}

/// The result of one attempt to take a database, unless the test has to wait.
enum Attempt {
    Taken(Box<Lease>),
    Failed(Error),
}

impl Lease {
    /// Waits for a database, which is flushed and released when the caller's test ends.
    pub(super) async fn for_test(server: Url, versions: Versions) -> Result<(Url, Hold)> {
        let lease = Self::wait(server, versions).await?;
        let url = lease.url.clone();
        crate::comment(format!("database: {url}"));

        let (release, released) = mpsc::channel();
        let ended = in_background(move || Ok(lease.hold_until(&released)))
            .map_err(|error| ErrorKind::Other.io_error("cannot start a thread", error))?;

        let hold = Hold::default();
        let last_hold = hold.clone();
        let headline = format!("the keys of {url} stay");
        crate::at_end(move |_| {
            if let Err(error) = last_hold.release() {
                // The lease lasts until the process exits.
                std::mem::forget(release);
                return print_note(error.below(headline));
            }
            drop(release);
            if let Ok(Ok(Err(error))) = ended.recv() {
                print_note(error.below(headline));
            }
        });
        Ok((url, hold))
    }

    async fn wait(server: Url, versions: Versions) -> Result<Self> {
        let began = Instant::now();
        let attempt = || {
            let server = server.clone();
            async move {
                match unblocked(move || Self::take(&server, versions, began)).await {
                    Ok(Some(lease)) => Ok(Attempt::Taken(Box::new(lease))),
                    Err(error) => Ok(Attempt::Failed(error)),
                    Ok(None) => Err(format!("all empty databases of `{URL}` are in use")),
                }
            }
        };
        match crate::eventually(LONGEST_WAIT, attempt)
            .await
            .with_kind(ErrorKind::Database)?
        {
            Attempt::Taken(lease) => Ok(*lease),
            Attempt::Failed(error) => Err(error),
        }
    }

    /// Returns `None` if a database may become free.
    fn take(server: &Url, versions: Versions, waiting_since: Instant) -> Result<Option<Self>> {
        let own_number = match server.database.trim_matches('/') {
            "" => 0,
            number => number.parse().map_err(|_| {
                ErrorKind::InvalidInput
                    .error(format!("cannot use `{URL}`: its database is not a number"))
            })?,
        };

        let mut connections = Search::open(server, versions)?;
        match connections.find(own_number)? {
            Found::Free(number) => {
                let url = server.with_database(&number);
                let mut lease = Self { url, connections };
                lease.record_time();
                Ok(Some(lease))
            }
            Found::Busy { with_clients } => {
                if !with_clients.is_empty() && waiting_since.elapsed() > SILENT_WAIT {
                    note_clients(&with_clients);
                }
                Ok(None)
            }
        }
    }

    /// Keeps the lease until the sender of `released` is dropped, and then flushes the database.
    fn hold_until(mut self, released: &Receiver<()>) -> Result {
        let subscription = self.beat_until(released);
        let mut connection = Connection::open(&self.url)?;
        // Without the subscription, the database may belong to another test by now.
        let flushed = subscription.and_then(|()| connection.command(&["FLUSHDB"]).map(drop));

        // The key must go in either case, or a running test would look like a killed one.
        connection.command(&["SELECT", "0"])?;
        // A server that forbids this has also forbidden to write the key.
        let _ = connection.request(&["DEL", &lease_name(&self.url.database)])?;
        flushed
    }

    /// Fails as soon as the subscription has ended.
    fn beat_until(&mut self, released: &Receiver<()>) -> Result {
        loop {
            let wait = released.recv_timeout(HEARTBEAT);
            self.connections.subscriber.command(&["PING"])?;
            if wait != Err(RecvTimeoutError::Timeout) {
                return Ok(());
            }
            self.record_time();
        }
    }

    fn record_time(&mut self) {
        let asker = &mut self.connections.asker;
        let key = lease_name(&self.url.database);
        // Without the key, the only loss is that nobody reclaims the database after a kill.
        let _ = search::time(asker).and_then(|now| asker.command(&["SET", &key, &now.to_string()]));
    }
}

fn note_clients(numbers: &[String]) {
    static NOTED: Once = Once::new();
    NOTED.call_once(|| {
        print_note(format!(
            "a test waits for a database of `{URL}`, because these still have clients: {}; close \
             the connections of each test at its end",
            numbers.join(", ")
        ));
    });
}
