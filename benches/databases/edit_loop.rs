//! Compares short runs of `peer` with those of `#[sqlx::test]` on a running server, in turns. Needs
//! Linux.
//!
//! The CPU time includes the servers, and all that follows the exit of the tests. `MIGRATIONS` can
//! name a directory of sqlx with at least 167 files, to use instead of generated ones.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{env, fs};

use procfs::process::{Process, all_processes};
use rustix::process::{Pid, WaitOptions, getpid, set_child_subreaper, waitpid};

const ROUNDS: usize = 7;
const WAYS: [&str; 3] = ["sqlx", "migrate_with", "migrations"];

/// In seconds.
#[derive(Clone, Copy)]
struct Cost {
    cpu: f64,
    wall: f64,
}

struct Suite {
    executable: PathBuf,
    url: String,
}

impl Suite {
    fn run(&self, way: &str, tests: usize, migrations: &Path) -> peer::Result<Cost> {
        let own = getpid().as_raw_pid();
        let old_children = children(own);
        let ticks_before = ticks(own);

        let began = Instant::now();
        let status = Command::new(&self.executable)
            .arg("--exact")
            .args((0..tests).map(|number| format!("{way}_{number}")))
            .env("DATABASE_URL", &self.url)
            .env("MIGRATIONS", migrations)
            .stdout(Stdio::null())
            .status()?;
        let wall = began.elapsed().as_secs_f64();
        assert!(status.success(), "the tests of {way} have failed");

        // This process has adopted the processes of the shared servers.
        while let Some(orphan) = children(own)
            .into_iter()
            .find(|it| !old_children.contains(it))
        {
            waitpid(Pid::from_raw(orphan), WaitOptions::empty())?;
        }
        let cpu = (ticks(own) - ticks_before) / procfs::ticks_per_second() as f64;
        Ok(Cost { cpu, wall })
    }
}

fn children(parent: i32) -> Vec<i32> {
    let all = all_processes().expect("/proc is mounted").flatten();
    all.filter(|process| process.stat().is_ok_and(|stat| stat.ppid == parent))
        .map(|process| process.pid)
        .collect()
}

/// The CPU time of a process and of all its descendants, except that of the benchmark itself.
fn ticks(pid: i32) -> f64 {
    let of_children: f64 = children(pid).into_iter().map(ticks).sum();
    let Ok(stat) = Process::new(pid).and_then(|process| process.stat()) else {
        return of_children;
    };
    let own = if pid == getpid().as_raw_pid() {
        0
    } else {
        stat.utime + stat.stime
    };
    of_children + (stat.cutime + stat.cstime) as f64 + own as f64
}

/// Builds the tests, and returns their executable.
fn build() -> peer::Result<PathBuf> {
    let output = Command::new(env!("CARGO"))
        .args(["test", "--no-run", "--color=never", "--test=edit_suite"])
        .output()?;
    let log = String::from_utf8(output.stderr)?;
    let (_, path) = log.split_once("Executable edit_suite.rs (").ok_or(&*log)?;
    Ok(path.trim_end().trim_end_matches(')').into())
}

/// Writes a directory with this many migrations.
fn migrations(count: usize) -> peer::Result<PathBuf> {
    let directory = peer::priv_dir()?.join(peer::random_name("migrations"));
    fs::create_dir(&directory)?;

    let mut given = Vec::new();
    if let Some(source) = env::var_os("MIGRATIONS") {
        for entry in fs::read_dir(source)? {
            given.push(entry?.path());
        }
        given.sort();
    }
    for number in 0..count {
        let sql = match given.get(number) {
            Some(file) => fs::read_to_string(file)?,
            None => generated(number),
        };
        fs::write(directory.join(format!("{number:03}_step.sql")), sql)?;
    }
    Ok(directory)
}

fn generated(number: usize) -> String {
    let table = format!("table{}", number / 2);
    if number.is_multiple_of(2) {
        format!("CREATE TABLE {table} (id serial PRIMARY KEY, name text UNIQUE);")
    } else {
        format!(
            "ALTER TABLE {table} ADD parent int REFERENCES table0; CREATE INDEX ON {table} (parent);"
        )
    }
}

fn median(costs: &[Cost]) -> Cost {
    let of = |field: fn(&Cost) -> f64| {
        let mut values: Vec<f64> = costs.iter().map(field).collect();
        values.sort_by(f64::total_cmp);
        values[values.len() / 2]
    };
    Cost {
        cpu: of(|cost| cost.cpu),
        wall: of(|cost| cost.wall),
    }
}

fn print_row(name: &str, Cost { cpu, wall }: Cost, base: Cost) {
    println!(
        "{name:<40} CPU {cpu:6.2} s ({:5.2})   wall {wall:6.2} s ({:5.2})",
        cpu / base.cpu,
        wall / base.wall
    );
}

fn main() -> peer::Result {
    set_child_subreaper(Some(getpid()))?;
    let server = peer::block_on(peer::servers::postgres().start())?;
    let suite = Suite {
        executable: build()?,
        url: server.url().to_owned(),
    };

    for (tests, files) in [(1, 20), (1, 167), (40, 20)] {
        let directory = migrations(files)?;
        let mut costs = WAYS.map(|_| Vec::new());
        for _ in 0..ROUNDS {
            for (way, costs) in WAYS.iter().zip(&mut costs) {
                costs.push(suite.run(way, tests, &directory)?);
            }
        }
        for (way, own) in WAYS.iter().zip(&costs) {
            let name = format!("{tests} test(s), {files} files, {way}");
            print_row(&name, median(own), median(&costs[0]));
        }
    }

    let directory = migrations(20)?;
    let hundred = suite.run("migrate_with", 100, &directory)?;
    print_row("100 tests, 20 files, migrate_with", hundred, hundred);
    let thousand = suite.run("migrate_with", 1_000, &directory)?;
    print_row("1,000 tests, 20 files, migrate_with", thousand, hundred);
    Ok(())
}
