//! A fixed number of database connections.

use std::ops::Deref;
use std::sync::Mutex;

use tokio::sync::{Semaphore, SemaphorePermit};
use tokio_postgres::Client;

pub struct Pool {
    idle: Mutex<Vec<Client>>,
    permits: Semaphore,
}

pub struct Connection<'a> {
    client: Option<Client>,
    pool: &'a Pool,
    _permit: SemaphorePermit<'a>,
}

impl Pool {
    pub async fn open(size: u64) -> anyhow::Result<Self> {
        let mut idle = Vec::new();
        for _ in 0..size {
            idle.push(orders::postgres::connect().await?);
        }
        tracing::info!(size, "connected to postgres");
        Ok(Self {
            permits: Semaphore::new(idle.len()),
            idle: Mutex::new(idle),
        })
    }

    pub async fn get(&self) -> Connection<'_> {
        let permit = self
            .permits
            .acquire()
            .await
            .expect("the pool is never closed");
        Connection {
            client: self.idle.lock().unwrap().pop(),
            pool: self,
            _permit: permit,
        }
    }

    pub fn available(&self) -> usize {
        self.permits.available_permits()
    }
}

impl Deref for Connection<'_> {
    type Target = Client;

    fn deref(&self) -> &Client {
        self.client.as_ref().expect("each permit has a client")
    }
}

impl Drop for Connection<'_> {
    fn drop(&mut self) {
        self.pool.idle.lock().unwrap().extend(self.client.take());
    }
}
