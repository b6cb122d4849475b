//! Times the checker against porcupine-rs: `cargo bench [--profile dev] -- [DIRECTORY..]`.
//!
//! Each directory has a `verdicts.tsv` with a header and the columns file, model and verdict
//! (`true` for linearizable). The model `cas-register` reads Jepsen logs, and `kv` reads the
//! key-value histories in Porcupine's `test_data`.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use peer::Result;
use peer::history::{
    Checker, KeyValue, KeyValueInput, Model, RegisterInput, RegisterOutput, Registers, Verdict,
};
use porcupine_rs::CheckResult;
use second_opinion::{Event, Register, Simulated, Simulation, Text, for_peer, for_porcupine};

/// The time limit for one checker and one history.
const LIMIT: Duration = Duration::from_secs(5);
const LARGE: Simulation = Simulation {
    seed: 1,
    operations: 100_000,
    clients: 10,
    keys: 100,
    values: 1 << 30,
    unknown: 0.0,
    wrong: 0.0,
};

/// One line of the results: the total times of both checkers for some histories.
#[derive(Default)]
struct Row {
    histories: usize,
    ours: Duration,
    theirs: Duration,
    they_gave_up: usize,
}

impl Row {
    fn add<C, M>(&mut self, events: &[Event<M>], is_linearizable: bool) -> Result
    where
        C: Checker<Input: Sync, Output: Sync>,
        M: Model<Input = C::Input, Output = C::Output> + Debug + Send + Sync,
    {
        let history = for_peer::<C, M>(events).time_limit(LIMIT);
        let operations = for_porcupine(events);

        let ours = timed(&mut self.ours, || history.verdict());
        let theirs = timed(&mut self.theirs, || {
            porcupine_rs::check_operations_timeout(&operations, LIMIT)
        });
        self.histories += 1;
        if theirs == CheckResult::Unknown {
            self.they_gave_up += 1;
        }

        match (is_linearizable, ours) {
            (true, Verdict::Valid) | (false, Verdict::Invalid(_)) => Ok(()),
            (_, wrong) => Err(format!("wrong verdict: {wrong:?}").into()),
        }
    }

    fn print(&self, name: &str) {
        let Self {
            histories,
            ours,
            theirs,
            they_gave_up,
        } = self;
        let ratio = theirs.div_duration_f64(*ours);
        println!(
            "{name}: {histories} right in {ours:.1?}; porcupine-rs {theirs:.1?} ({ratio:.1}x), \
             gave up on {they_gave_up}"
        );
    }
}

/// Runs `work`, and adds its duration to `total`.
fn timed<T>(total: &mut Duration, work: impl FnOnce() -> T) -> T {
    let since = Instant::now();
    let result = work();
    *total += since.elapsed();
    result
}

fn main() -> Result {
    // First, so that the peak memory is not that of porcupine-rs.
    time_peer_alone::<Registers<u64>, Register>("registers");
    time_peer_alone::<KeyValue, Text>("key-value");

    let mut row = Row::default();
    row.add::<Registers<u64>, Register>(&LARGE.run(), true)?;
    row.print("100,000 register operations, none unknown");

    // Cargo has changed the working directory.
    let start = std::env::var("PWD").unwrap_or_default();
    let directories = std::env::args()
        .skip(1)
        .filter(|argument| argument != "--bench");
    for directory in directories {
        compare_on_files(&Path::new(&start).join(directory))?;
    }
    Ok(())
}

fn time_peer_alone<C: Checker, M: Simulated<Input = C::Input, Output = C::Output>>(name: &str) {
    let simulation = Simulation {
        unknown: 0.01,
        ..LARGE
    };
    let history = for_peer::<C, M>(&simulation.run());
    let mut took = Duration::ZERO;
    let verdict = timed(&mut took, || history.verdict());
    assert_eq!(verdict, Verdict::Valid);

    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:"))
        .unwrap_or("unknown")
        .trim();
    println!(
        "100,000 operations, 2% unknown, {name}: {took:.1?}; peak memory of the process {peak}"
    );
}

fn compare_on_files(directory: &Path) -> Result {
    let read = |file| {
        fs::read_to_string(directory.join(file))
            .map_err(|error| format!("{file} in {directory:?}: {error}"))
    };
    let verdicts = fs::read_to_string(directory.join("verdicts.tsv"))
        .map_err(|error| format!("verdicts.tsv in {directory:?}: {error}"))?;
    let mut rows = BTreeMap::<_, Row>::new();
    for line in verdicts.lines().skip(1) {
        let [file, model, verdict] = line.split('\t').collect::<Vec<_>>()[..] else {
            return Err(format!("`{line}` does not have three columns").into());
        };
        let row = rows.entry(model).or_default();
        let text = read(file)?;
        let added = match model {
            "cas-register" => {
                row.add::<Registers<u64>, _>(&parse_events(&text, parse_jepsen)?, verdict.parse()?)
            }
            "kv" => {
                row.add::<KeyValue, _>(&parse_events(&text, parse_key_value)?, verdict.parse()?)
            }
            _ => Err(format!("unknown model `{model}`").into()),
        };
        added.map_err(|error| format!("{file}: {error}"))?;
    }

    for (model, row) in &rows {
        row.print(&format!("{}, {model}", directory.display()));
    }
    Ok(())
}

fn parse_events<M: Model>(
    text: &str,
    parse: fn(&str) -> Option<Event<M>>,
) -> Result<Vec<Event<M>>> {
    // `:info` leaves an operation unknown.
    let lines = text.lines().filter(|line| !line.contains(":info"));
    lines
        .map(|line| Ok(parse(line).ok_or_else(|| format!("cannot read `{line}`"))?))
        .collect()
}

/// `INFO  jepsen.util - 2 :invoke :cas [1 4]`
fn parse_jepsen(line: &str) -> Option<Event<Register>> {
    let words: Vec<&str> = line
        .split_whitespace()
        .skip(3)
        .map(|word| word.trim_matches(['[', ']']))
        .collect();
    let client = words.first()?.parse().ok()?;
    let invoke = |input| Event::Invoke(client, String::new(), input);
    Some(match words[1..] {
        [":invoke", ":read", _] => invoke(RegisterInput::Read),
        [":invoke", ":write", value] => invoke(RegisterInput::Write(value.parse().ok()?)),
        [":invoke", ":cas", old, new] => invoke(RegisterInput::CompareAndSet(
            old.parse().ok(),
            new.parse().ok()?,
        )),
        [":ok", ":read", value] => Event::Ok(
            client,
            value
                .parse()
                .map_or(RegisterOutput::Empty, RegisterOutput::Value),
        ),
        [":ok", ..] => Event::Ok(client, RegisterOutput::Done),
        [":fail", ":cas", ..] => Event::Ok(client, RegisterOutput::Mismatch),
        [":fail", ..] => Event::Fail(client),
        _ => return None,
    })
}

/// `{:process 9, :type :invoke, :f :append, :key "0", :value "x 9 0 y"}`
fn parse_key_value(line: &str) -> Option<Event<Text>> {
    let fields = line
        .splitn(5, ", ")
        .filter_map(|field| Some(field.split_once(' ')?.1.trim_matches(['"', '}'])));
    let [client, event, function, key, value] = fields.collect::<Vec<_>>()[..] else {
        return None;
    };
    let client = client.parse().ok()?;
    let key = key.to_owned();
    let value = value.to_owned();
    Some(match (event, function) {
        (":invoke", ":get") => Event::Invoke(client, key, KeyValueInput::Get),
        (":invoke", ":put") => Event::Invoke(client, key, KeyValueInput::Put(value)),
        (":invoke", ":append") => Event::Invoke(client, key, KeyValueInput::Append(value)),
        (":ok", _) => Event::Ok(client, (function == ":get").then_some(value)),
        _ => return None,
    })
}
