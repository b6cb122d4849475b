//! Tests and a user share an existing Redis server, while faults strike in a seeded order. After
//! each step, every key is still there, unless its own writer has removed it.
//!
//! `REDIS_STORMS` is the number of seeds, and `REDIS_FIRST_SEED` the first one.

use std::collections::{BTreeMap, BTreeSet};

use peer::prelude::*;
use peer::servers::RedisServer;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::leasing_test::{LeaseOutcome, LeasingTest, Machine};
use super::{command_in, keys, kill_clients, redis_with_databases};

const DATABASES: u16 = 4;
const STEPS_PER_STORM: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Start,
    KillDuringStart,
    Write,
    Finish,
    PauseDuringFinish,
    Kill,
    Pause,
    Resume,
    LoseSubscriptions,
    LoseConnections,
    Restart,
    UserWrites,
    UserEmpties,
}

const WEIGHTED_STEPS: [(Step, u32); 13] = [
    (Step::Start, 8),
    (Step::KillDuringStart, 1),
    (Step::Write, 14),
    (Step::Finish, 5),
    (Step::PauseDuringFinish, 2),
    (Step::Kill, 1),
    (Step::Pause, 3),
    (Step::Resume, 3),
    (Step::LoseSubscriptions, 1),
    (Step::LoseConnections, 1),
    (Step::Restart, 1),
    (Step::UserWrites, 3),
    (Step::UserEmpties, 2),
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum TestState {
    Running,
    Paused,
    /// Its body has ended, so it may have released its database.
    PausedDuringFinish,
}

struct LiveTest {
    subject: LeasingTest,
    database: u16,
    state: TestState,
    is_lease_broken: bool,
    keys: Vec<String>,
}

/// How often each step and each outcome has occurred.
type Tally = BTreeMap<String, usize>;

struct Storm<'a> {
    server: RedisServer,
    is_persistent: bool,
    random: Xoshiro256PlusPlus,
    tests: Vec<LiveTest>,
    /// The database of each key that must exist.
    expected_keys: BTreeMap<String, u16>,
    tally: &'a mut Tally,
}

impl Storm<'_> {
    /// Returns `None`, and does nothing, if no test or database is in the state that the step
    /// needs.
    async fn perform(&mut self, step: Step, key: String) -> Option<()> {
        match step {
            Step::Start => self.start_test().await?,
            Step::KillDuringStart => {
                let test = self.spawn_test().await;
                test.process.input("lease\n").unwrap();
                self.delay().await;
                test.kill_unless_refused().await;
            }
            Step::Write => {
                let index = self.choose_test(|state| state == TestState::Running)?;
                let test = &mut self.tests[index];
                test.subject.run(&format!("SET {key} 1")).await;
                test.keys.push(key.clone());
                self.expected_keys.insert(key, test.database);
            }
            Step::Finish => {
                let index = self.choose_test(|state| state == TestState::Running)?;
                self.finish_test(index).await;
            }
            Step::PauseDuringFinish => {
                let index = self.choose_test(|state| state == TestState::Running)?;
                self.pause_during_finish(index).await;
            }
            Step::Kill => {
                let index = self.choose_test(|state| state != TestState::PausedDuringFinish)?;
                let test = self.tests.remove(index);
                test.subject.process.kill().await.unwrap();
                self.count("killed tests");
            }
            Step::Pause => {
                let index = self.choose_test(|state| state == TestState::Running)?;
                self.tests[index].subject.process.pause().await.unwrap();
                self.tests[index].state = TestState::Paused;
            }
            Step::Resume => {
                let index = self.choose_test(|state| state != TestState::Running)?;
                self.resume_test(index).await;
            }
            Step::LoseSubscriptions => {
                let subscriptions = kill_clients(&self.server, "pubsub").await;
                self.count_many("lost subscriptions", subscriptions);
                for test in &mut self.tests {
                    // At its end, a test holds its lease through an ordinary connection.
                    if test.state != TestState::PausedDuringFinish {
                        test.is_lease_broken = true;
                    }
                }
            }
            Step::LoseConnections => {
                let subscriptions = kill_clients(&self.server, "pubsub").await;
                let others = kill_clients(&self.server, "normal").await;
                self.count_many("lost subscriptions", subscriptions);
                self.count_many("lost other connections", others);
                self.record_break_of_all_leases();
            }
            Step::Restart => {
                let old_run = server_info(&self.server, "run_id").await;
                self.server.kill().await.unwrap();
                self.server.restart().await.unwrap();
                assert_ne!(server_info(&self.server, "run_id").await, old_run);
                self.count_many("tests during a restart", self.tests.len());
                self.record_break_of_all_leases();
                if !self.is_persistent {
                    self.expected_keys.clear();
                }
            }
            Step::UserWrites => {
                let database = self.choose_database(|test| !test.is_lease_broken)?;
                let value = ["0", "42", "1999", "tea"].choose(&mut self.random)?;
                command_in(&self.server, database, &format!("SET {key} {value}")).await;
                self.expected_keys.insert(key, database);
            }
            Step::UserEmpties => {
                let database = self.choose_database(|_| true)?;
                self.empty(database).await;
                if self.random.random() {
                    command_in(&self.server, 0, &format!("DEL peer:lease:{database}")).await;
                }
            }
        }
        Some(())
    }

    async fn spawn_test(&mut self) -> LeasingTest {
        // After a restart without persistence, nothing tells another machine of a paused test.
        let machine = if self.is_persistent && self.random.random() {
            Machine::There
        } else {
            Machine::Here
        };
        LeasingTest::start(self.server.url(), machine).await
    }

    async fn start_test(&mut self) -> Option<()> {
        // Otherwise the keys that stay would soon fill all databases.
        let unused = self.choose_database(|_| true)?;
        self.empty(unused).await;

        let subject = self.spawn_test().await;
        match subject.lease().await {
            LeaseOutcome::Leased(database) => {
                self.count("leases");
                self.tests.push(LiveTest {
                    subject,
                    database,
                    state: TestState::Running,
                    is_lease_broken: false,
                    keys: Vec::new(),
                });
            }
            LeaseOutcome::Waits => {
                self.count("waits");
                subject.kill_unless_refused().await;
            }
            LeaseOutcome::Failed => {
                self.count("refusals");
                subject.exited(101).await;
            }
        }
        Some(())
    }

    async fn finish_test(&mut self, index: usize) {
        let test = self.tests.remove(index);
        test.subject.finish().await;
        if test.is_lease_broken {
            self.count("ends after a break");
            return;
        }

        let remaining = keys(&self.server, test.database).await;
        assert!(remaining.is_empty(), "not flushed: {remaining:?}");
        for key in &test.keys {
            self.expected_keys.remove(key);
            self.count("flushed keys");
        }
    }

    async fn pause_during_finish(&mut self, index: usize) {
        for key in &self.tests[index].keys {
            self.expected_keys.remove(key);
        }
        self.tests[index].subject.process.end_input().unwrap();
        self.delay().await;

        let test = &mut self.tests[index];
        test.state = TestState::PausedDuringFinish;
        let paused = test.subject.process.pause().await;
        if paused.is_err() {
            let test = self.tests.remove(index);
            test.subject.exited(0).await;
        }
    }

    async fn resume_test(&mut self, index: usize) {
        let test = &mut self.tests[index];
        let resumed = test.subject.process.resume().await;
        if test.state == TestState::PausedDuringFinish {
            // The process may have exited just before the pause.
            let test = self.tests.remove(index);
            test.subject.exited(0).await;
        } else {
            resumed.unwrap();
            test.state = TestState::Running;
        }
    }

    fn record_break_of_all_leases(&mut self) {
        for test in &mut self.tests {
            test.is_lease_broken = true;
        }
    }

    async fn empty(&mut self, database: u16) {
        command_in(&self.server, database, "FLUSHDB").await;
        self.expected_keys.retain(|_, other| *other != database);
    }

    /// Lets a test get a seeded number of round trips into its start or its end.
    async fn delay(&mut self) {
        for _ in 0..self.random.random_range(0..12) {
            self.server.command(["PING"]).await.unwrap();
        }
    }

    fn choose_test(&mut self, is_suitable: impl Fn(TestState) -> bool) -> Option<usize> {
        let suitable: Vec<usize> = (0..self.tests.len())
            .filter(|index| is_suitable(self.tests[*index].state))
            .collect();
        suitable.choose(&mut self.random).copied()
    }

    /// Chooses a database that has no test for which `is_obstacle` holds.
    fn choose_database(&mut self, is_obstacle: impl Fn(&LiveTest) -> bool) -> Option<u16> {
        let obstacles = self.tests.iter().filter(|test| is_obstacle(test));
        let taken: Vec<u16> = obstacles.map(|test| test.database).collect();
        let others: Vec<u16> = (1..=DATABASES)
            .filter(|number| !taken.contains(number))
            .collect();
        others.choose(&mut self.random).copied()
    }

    fn count(&mut self, event: &str) {
        self.count_many(event, 1);
    }

    fn count_many(&mut self, event: &str, times: usize) {
        *self.tally.entry(event.to_owned()).or_default() += times;
    }

    async fn check(&self, history: &str) {
        let mut found = BTreeMap::new();
        for database in 1..=DATABASES {
            for key in keys(&self.server, database).await {
                found.insert(key, database);
            }
        }
        for (key, database) in &self.expected_keys {
            let is_there = found.get(key) == Some(database);
            assert!(is_there, "database {database} has lost `{key}`; {history}");
        }

        let mut in_use = BTreeSet::new();
        for test in &self.tests {
            if test.state != TestState::PausedDuringFinish {
                let is_alone = in_use.insert(test.database);
                assert!(is_alone, "two tests have {}; {history}", test.database);
            }
        }
    }
}

async fn run_storm(seed: u64, tally: &mut Tally) -> peer::Result {
    let is_persistent = seed.is_multiple_of(2);
    let appendonly = if is_persistent { "yes" } else { "no" };
    let builder = redis_with_databases(DATABASES).setting("appendonly", appendonly);
    let mut storm = Storm {
        server: builder.start().await?,
        is_persistent,
        random: Xoshiro256PlusPlus::seed_from_u64(seed),
        tests: Vec::new(),
        expected_keys: BTreeMap::new(),
        tally,
    };

    let mut history = format!("seed {seed}:");
    for index in 0..STEPS_PER_STORM {
        let (step, _) =
            *WEIGHTED_STEPS.choose_weighted(&mut storm.random, |(_, weight)| *weight)?;
        let performed = storm.perform(step, format!("{step:?}-{index}")).await;
        if performed.is_some() {
            history += &format!(" {step:?}");
            storm.count(&format!("{step:?}"));
            storm.check(&history).await;
        }
    }

    while let Some(test) = storm.tests.first() {
        if test.state == TestState::Running {
            storm.finish_test(0).await;
        } else {
            storm.resume_test(0).await;
        }
        storm.check(&history).await;
    }
    Ok(storm.server.stop().await?)
}

async fn server_info(server: &RedisServer, field: &str) -> String {
    let info = server.command(["INFO", "server"]).await.unwrap();
    let prefix = format!("{field}:");
    let value = info.lines().find_map(|line| line.strip_prefix(&prefix));
    value.unwrap().to_owned()
}

fn number_in_variable(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

#[peer_test(timetrap = "off")]
async fn no_fault_costs_a_key() -> peer::Result {
    let first_seed = number_in_variable("REDIS_FIRST_SEED", 0);
    let storms = number_in_variable("REDIS_STORMS", 4);
    let mut tally = Tally::new();
    for seed in first_seed..first_seed + storms {
        run_storm(seed, &mut tally).await?;
    }

    let server = redis_with_databases(1).start().await?;
    let version = server_info(&server, "redis_version").await;
    println!("{storms} storms with Redis {version}: {tally:?}");
    for event in [
        "flushed keys",
        "ends after a break",
        "UserWrites",
        "killed tests",
        "lost subscriptions",
        "lost other connections",
        "tests during a restart",
    ] {
        let times = tally.get(event).copied().unwrap_or_default();
        assert!(times > 0, "no {event}: {tally:?}");
    }
    Ok(())
}
