//! The functions and commands that `migrate_with` accepts, and how each is run.

use std::any::{Any, type_name};
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::sync::Arc;

use super::identity;
use crate::servers::error::{ErrorKind, Result};
use crate::servers::launch::is_in_test_network;
use crate::servers::postgres::installation::postgres_variables;
use crate::servers::postgres::psql::Psql;
use crate::servers::postgres::{name, slow_step};
use crate::servers::url::Url;
use crate::{EnvValue, Failure, StartOptions};

/// A function or a command for [`Postgres::migrate_with`](crate::servers::Postgres::migrate_with):
///
/// - a function or a closure, async or not, that takes the URL as `&str` or `String`, and returns
///   `()` or any `Result` whose error is `Debug`
/// - a [`Command`], or a reference to one
///
/// The compiler infers `Form`. Other crates cannot implement this trait.
#[diagnostic::on_unimplemented(
    message = "`migrate_with` cannot run `{Self}`",
    label = "pass a function of the URL, or a `std::process::Command`",
    note = "write `async fn migrate(url: &str) -> peer::Result`, or the same without `async`",
    note = "a closure needs its types, as in `async |url: &str| -> peer::Result {{ .. }}`, and \
            must be `Fn + Send + Sync + 'static`"
)]
pub trait MigrationTool<Form> {
    #[doc(hidden)]
    fn into_tool(self) -> Tool;
}

/// Takes the URL of a database, and whether it is on an existing server.
type Run = dyn Fn(&Url, bool) -> Result<(), String> + Send + Sync;

#[derive(Clone)]
pub struct Tool {
    pub(in crate::servers) name: String,
    /// Equal in all processes that have the same tool. `None` for a closure that captures values,
    /// because those cannot be compared.
    pub(in crate::servers) identity: Option<u64>,
    run: Arc<Run>,
}

impl Tool {
    /// Blocks until the tool has ended. The calling thread must have no runtime.
    pub(in crate::servers) fn run(&self, database: &Psql) -> Result {
        let subject = format!("the migration tool `{}`", self.name);
        let run = AssertUnwindSafe(|| (self.run)(&database.url, database.is_existing));
        let why = match slow_step::watch(&subject, database, || catch_unwind(run)) {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(why)) => why,
            Err(panic) => format!("it panicked: {}", panic_message(&*panic)),
        };
        let text = format!("{subject} failed: {why}");
        let error = ErrorKind::Migration.error(text);
        if why.contains("role ") && why.contains("already exists") {
            return Err(error.help(
                "roles belong to the whole server, and another template or run may have created \
                 this one; create it only if it is missing",
            ));
        }
        Err(error)
    }

    fn of_function<F: Send + Sync + 'static>(
        function: F,
        call: fn(&F, String) -> Result<(), String>,
    ) -> Self {
        Self {
            name: type_name::<F>().to_owned(),
            identity: identity::of_function::<F>(),
            run: Arc::new(move |url, _| call(&function, url.complete())),
        }
    }
}

impl Debug for Tool {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

fn panic_message(panic: &dyn Any) -> &str {
    match panic.downcast_ref::<String>() {
        Some(message) => message,
        None => panic.downcast_ref::<&str>().unwrap_or(&"no message"),
    }
}

/// What a migration function returns.
pub trait Outcome {
    fn into_result(self) -> Result<(), String>;
}

impl Outcome for () {
    fn into_result(self) -> Result<(), String> {
        Ok(())
    }
}

impl<T, E: Debug + 'static> Outcome for Result<T, E> {
    fn into_result(self) -> Result<(), String> {
        let Err(error) = self else {
            return Ok(());
        };
        match (&error as &dyn Any).downcast_ref::<Failure>() {
            // `Debug` would report it as the failure of a plain test.
            Some(failure) => Err(format!("{failure}\n  at {}", failure.location())),
            None => Err(format!("{error:?}")),
        }
    }
}

/// Runs `future` on a new runtime, whose end closes the connections of its tasks.
fn on_own_runtime(future: impl Future<Output: Outcome>) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .map_err(|error| format!("cannot start a runtime: {error}"))?;
    let future = Box::pin(future);
    runtime.block_on(async { future.await.into_result() })
}

/// The forms of a function. Each needs its own type, or the implementations would overlap.
#[derive(Debug)]
pub enum Blocking {}

#[derive(Debug)]
pub enum Async {}

impl<F, R: Outcome> MigrationTool<(Blocking, &str, R)> for F
where
    F: Fn(&str) -> R + Send + Sync + 'static,
{
    fn into_tool(self) -> Tool {
        Tool::of_function(self, |migrate, url| migrate(&url).into_result())
    }
}

impl<F, R: Outcome> MigrationTool<(Blocking, String, R)> for F
where
    F: Fn(String) -> R + Send + Sync + 'static,
{
    fn into_tool(self) -> Tool {
        Tool::of_function(self, |migrate, url| migrate(url).into_result())
    }
}

impl<F, R: Outcome> MigrationTool<(Async, &str, R)> for F
where
    F: AsyncFn(&str) -> R + Send + Sync + 'static,
{
    fn into_tool(self) -> Tool {
        Tool::of_function(self, |migrate, url| {
            on_own_runtime(async { migrate(&url).await })
        })
    }
}

impl<F, R: Outcome> MigrationTool<(Async, String, R)> for F
where
    F: AsyncFn(String) -> R + Send + Sync + 'static,
{
    fn into_tool(self) -> Tool {
        Tool::of_function(self, |migrate, url| {
            on_own_runtime(async { migrate(url).await })
        })
    }
}

impl MigrationTool<Command> for &Command {
    fn into_tool(self) -> Tool {
        let options = StartOptions::from(self);
        let own_variables: Vec<_> = self.get_envs().map(|(name, _)| name.to_owned()).collect();
        let run = move |url: &Url, is_existing: bool| {
            let mut options = options.clone();
            let mut url = url.clone();
            if is_existing {
                // In its variable, a service would override `PGDATABASE`.
                let service = std::env::var("PGSERVICE").unwrap_or_default();
                if !service.is_empty() {
                    url.query.insert(0, format!("service={service}"));
                }
            } else {
                for name in postgres_variables().filter(|name| !own_variables.contains(name)) {
                    options = options.env_var(name, EnvValue::Remove);
                }
            }
            let output = crate::block_on(crate::run(connected(options, &url)));
            output.map(drop).map_err(|error| error.to_string())
        };

        // This form of `Debug` has the arguments, the variables and the directory.
        let description = format!("{self:#?}");
        Tool {
            name: self.get_program().to_string_lossy().into_owned(),
            identity: Some(name::hash((description, std::env::current_dir().ok()))),
            run: Arc::new(run),
        }
    }
}

impl MigrationTool<Command> for &mut Command {
    fn into_tool(self) -> Tool {
        <&Command>::into_tool(self)
    }
}

impl MigrationTool<Command> for Command {
    fn into_tool(self) -> Tool {
        <&Command>::into_tool(&self)
    }
}

/// Lets a command find and reach the database at `url`.
fn connected(mut options: StartOptions, url: &Url) -> StartOptions {
    if !url.host.parse().is_ok_and(is_in_test_network) {
        options = options.network(None);
    }
    for (name, value) in url.libpq_variables() {
        options = options.env_var(name, value);
    }
    options
        .env_var("DATABASE_URL", url.complete())
        .env_var("PGHOST", url.host.as_str())
        .env_var("PGPORT", url.port().to_string())
        .env_var("PGUSER", url.user.as_str())
        .env_var("PGPASSWORD", url.password.as_str())
        .env_var("PGDATABASE", url.database.as_str())
        .env_var("PGSERVICE", EnvValue::Remove)
}
