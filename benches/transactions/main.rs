//! Times the transaction checker, and compares its verdicts with known ones:
//! `cargo bench --profile dev --features faults --bench transactions -- [DIRECTORY..]`.
//!
//! Each directory has a `verdicts.tsv` with a header. Its column `file` names a list-append history
//! of Jepsen, as EDN or JSON. The columns `read_committed`, `snapshot`, `serializable` and `strict`
//! have `valid`, or the name of an anomaly.
#![allow(clippy::print_stdout, reason = "a benchmark prints its results")]

mod jepsen;

use std::collections::{HashMap, VecDeque};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use peer::Result;
use peer::history::{History, Isolation, Lists, Step, Verdict};

const LEVELS: [(&str, Isolation); 4] = [
    ("read_committed", Isolation::ReadCommitted),
    ("snapshot", Isolation::Snapshot),
    ("serializable", Isolation::Serializable),
    ("strict", Isolation::StrictSerializable),
];
const CLIENTS: usize = 10;
const SIZES: [usize; 2] = [10_000, 100_000];

fn main() -> Result {
    for directory in std::env::args()
        .skip(1)
        .filter(|argument| !argument.starts_with('-'))
    {
        compare(Path::new(&directory))?;
    }
    for is_valid in [true, false] {
        let histories = SIZES.map(|count| simulated(count, is_valid));
        for (name, level) in &LEVELS[usize::from(!is_valid)..] {
            let [small, large] = histories
                .clone()
                .map(|history| timed(history.isolation(*level)));
            if (large.0 == Verdict::Valid) != is_valid || matches!(large.0, Verdict::Undecided(_)) {
                return Err(format!("wrong verdict at {name}: {:?}", large.0).into());
            }
            let (kind, ratio) = (
                if is_valid { "valid" } else { "invalid" },
                large.1.div_duration_f64(small.1),
            );
            println!(
                "{} {kind} transactions, {name}: {:.1?}, {ratio:.1} times as long as {}",
                SIZES[1], large.1, SIZES[0]
            );
        }
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    status
        .lines()
        .filter_map(|line| line.strip_prefix("VmHWM:"))
        .for_each(|peak| println!("peak memory: {}", peak.trim()));
    Ok(())
}

fn timed(history: History<Lists>) -> (Verdict, Duration) {
    let since = Instant::now();
    (history.time_limit(Duration::MAX).verdict(), since.elapsed())
}

fn compare(directory: &Path) -> Result {
    let table = fs::read_to_string(directory.join("verdicts.tsv"))?;
    let mut rows = table.lines().map(|line| line.split('\t'));
    let (header, mut right, mut wrong) = (rows.next().ok_or("`verdicts.tsv` is empty")?, 0, 0);
    for row in rows {
        let row: HashMap<&str, &str> = header.clone().zip(row).collect();
        let column = |name: &str| {
            row.get(name)
                .copied()
                .ok_or(format!("`verdicts.tsv` lacks the column `{name}`"))
        };
        let file = column("file")?;
        let history =
            jepsen::load(&directory.join(file)).map_err(|why| format!("{file}: {why}"))?;
        for (name, level) in LEVELS {
            let ((verdict, took), expected) =
                (timed(history.clone().isolation(level)), column(name)?);
            let (is_right, found) = match &verdict {
                Verdict::Valid => (expected == "valid", "valid"),
                Verdict::Invalid(why) => {
                    (expected != "valid", why.lines().next().unwrap_or_default())
                }
                _ => (false, "neither valid nor invalid"),
            };
            *if is_right { &mut right } else { &mut wrong } += 1;
            // A history may have several anomalies, so another name is not wrong.
            if !is_right || !found.contains(expected) || took > Duration::from_millis(10) {
                println!("{file}, {name}: expected {expected}; {found}, in {took:.1?}");
            }
        }
    }
    println!(
        "{}: {right} verdicts are right, and {wrong} are wrong",
        directory.display()
    );
    if wrong == 0 {
        Ok(())
    } else {
        Err("some verdicts are wrong".into())
    }
}

/// Returns the history of a store that executes each transaction when it replies. Unless
/// `is_valid`, one transaction in the middle gets an empty list for its first read.
fn simulated(count: usize, is_valid: bool) -> History<Lists> {
    let (history, mut store, mut open) = (
        History::<Lists>::new(),
        HashMap::<String, Vec<u64>>::new(),
        VecDeque::new(),
    );
    let mut needs_error = !is_valid;
    for number in 0..count + CLIENTS {
        let client = history.client(number % CLIENTS);
        let steps = client.steps(1..=4);
        open.push_back((client.invoke("", steps.clone()), steps));
        let Some((invocation, steps)) = (open.len() == CLIENTS).then(|| open.pop_front()).flatten()
        else {
            continue;
        };
        let mut lists = Vec::new();
        for step in &steps {
            let list = store.entry(step.key().to_owned()).or_default();
            match step {
                Step::Read(_) => lists.push(list.clone()),
                Step::Append(_, value) => list.push(*value),
            }
        }
        // The other read proves that the first list cannot be empty any more.
        if let ([Step::Read(one), Step::Read(other)], [first, second]) =
            (&steps[..], &mut lists[..])
            && needs_error
            && number > count / 2
            && one != other
            && first.len().min(second.len()) > 10
        {
            (*first, needs_error) = (Vec::new(), false);
        }
        invocation.ok(lists);
    }
    history
}
