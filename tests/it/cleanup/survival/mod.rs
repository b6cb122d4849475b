//! No process survives, however the origin ends, whatever its peers are doing, and whatever they
//! started.
//!
//! Each storm runs many cells. It keeps the machine busy and has a fixed limit of two seconds, so
//! it needs the machine alone.
//!
//! These variables change `nothing_survives_whatever_ends_the_origin`, which runs a fixed table:
//!
//! - `SURVIVAL_ROUNDS=1000` runs random cells instead, and `SURVIVAL_SEED` repeats them.
//! - `SURVIVAL_CELL` runs chosen cells, `SURVIVAL_ROUNDS` times.
//! - `SURVIVAL_AT_ONCE` lowers the number of concurrent cells, for a busy machine.

mod bystander;
mod cells;
mod outcome;
mod pool;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::Write;
use std::str::FromStr;

use peer::prelude::*;
use support::installed::installed_by;
use support::survival::{Cell, Descendants, State, Way};

use bystander::Bystander;
use outcome::{Outcome, summary};
use pool::run_cells;

/// The number of concurrent cells. Most cells wait most of the time, for time limits and shutdown
/// policies of a second and more, so this is far above the number of processors. With more cells on
/// two processors, they would exceed their two seconds.
const AT_ONCE: usize = 16;

#[peer_test(exclusive, timetrap = "off")]
#[ignore = "slow: a storm of more than 400 cells"]
fn nothing_survives_whatever_ends_the_origin() {
    let rounds = number_in_variable("SURVIVAL_ROUNDS");
    let at_once = number_in_variable("SURVIVAL_AT_ONCE").unwrap_or(AT_ONCE);

    if let Ok(chosen) = std::env::var("SURVIVAL_CELL") {
        let cells: Vec<&str> = chosen.split_whitespace().collect();
        assert_nothing_survives(&cells.repeat(rounds.unwrap_or(1)), "chosen ones", at_once);
    } else if let Some(rounds) = rounds {
        let seed = number_in_variable("SURVIVAL_SEED").unwrap_or_else(rand::random);
        show(&format!(
            "survival: SURVIVAL_ROUNDS={rounds} SURVIVAL_SEED={seed} runs these cells again"
        ));
        assert_nothing_survives(
            &cells::random(rounds, seed),
            &format!("seed {seed}"),
            at_once,
        );
    } else {
        assert_nothing_survives(&cells::table(), "the table", at_once);
    }
}

/// Fifty peers are booting, each with a daemon. The origin is killed when `count` of them have
/// started their daemons.
#[peer_test(exclusive, timetrap = "off")]
#[ignore = "slow: a storm that starts fifty peers seven times"]
fn nothing_survives_kill_9_while_fifty_peers_boot() {
    let kill_after = |way: Way, count: usize| {
        let title = format!("{way} while 50 boot, {count} of them there");
        assert_nothing_survives(&[format!("fifty/{way}/{count}")], &title, 1);
    };

    for count in [50, 50, 30, 10, 1] {
        kill_after(Way::Kill, count);
    }
    for count in [50, 20] {
        kill_after(Way::KillCargo, count);
    }
}

/// The origin is killed while it copies the stacks of its peers, which it has stopped for that.
#[peer_test(exclusive, timetrap = "off")]
#[ignore = "slow: a storm of 30 cells"]
fn nothing_survives_kill_9_during_a_look_at_the_stacks() {
    let delays_in_ms = (100..).step_by(13).take(30);
    let cells: Vec<String> = delays_in_ms
        .map(|ms| format!("looks/{}/{ms}", Way::Kill))
        .collect();
    assert_nothing_survives(&cells, "during a look at the stacks", AT_ONCE);
}

#[peer_test(exclusive, timetrap = "off")]
#[ignore = "slow: a storm that starts nextest five times"]
fn nothing_survives_the_end_of_nextest() {
    installed_by("cargo-nextest", "cargo install --locked cargo-nextest");

    let mut cells = cells::below_cargo(Way::KillNextest)
        .map(|cell| cell.to_string())
        .to_vec();
    cells.push(format!("fifty/{}/50", Way::KillNextest));
    assert_nothing_survives(&cells, "nextest killed", 1);
}

/// Without its keeper, the origin ends what is left of its peers. It searches all processes of the
/// machine for that, which is slow, so few cells run at once.
#[peer_test(exclusive, timetrap = "off")]
#[ignore = "slow: a storm whose cells search all processes"]
fn nothing_survives_the_keeper() {
    let mut cells = Vec::new();
    for state in [State::Idle, State::Sigstopped, State::ConsoleFull] {
        for &descendants in Descendants::ALL {
            let forks_faster_than_search =
                matches!(descendants, Descendants::Forker | Descendants::Swarm);
            if !forks_faster_than_search {
                cells.push(Cell::new(Way::KillKeeper, state, descendants));
            }
        }
    }
    assert_nothing_survives(&cells, "the keeper killed", 2);
}

/// The one documented limit. The peers still end; the descendants that survive are counted.
#[peer_test(exclusive, timetrap = "off")]
#[ignore = "slow: a storm whose cells wait for survivors"]
fn origin_and_keeper_killed_in_the_same_instant() {
    let mut cells = Vec::new();
    for state in [State::Idle, State::Busy, State::Booting, State::Sigstopped] {
        for &descendants in Descendants::ALL {
            let cell = Cell {
                tcp: matches!(state, State::Busy | State::Sigstopped),
                ..Cell::new(Way::KillBoth, state, descendants)
            };
            // A swarm would survive like a forker, and slow down everything else.
            if cell.makes_sense() && descendants != Descendants::Swarm {
                cells.push(cell);
            }
        }
    }
    let outcomes = run_cells(&cells, AT_ONCE);

    let mut survivors: BTreeMap<&str, usize> = BTreeMap::new();
    for role in outcomes.iter().flat_map(Outcome::roles_of_survivors) {
        *survivors.entry(role).or_default() += 1;
    }
    let summary = summary(&outcomes, "origin and keeper killed in the same instant");
    show(&summary);
    show(&format!("survival: what was left then: {survivors:?}"));

    assert_all(&outcomes, &summary, |outcome| {
        let mut roles = outcome.roles_of_survivors();
        outcome.is_valid() && roles.all(|role| role != "origin" && role != "peer")
    });
}

/// After an `exec`, the warden itself kills the origin. The time for that is not part of the limit.
#[peer_test]
fn a_late_warden_fails_no_cell_that_has_ended_in_time() {
    let cell = Cell::new(Way::Exec, State::Idle, Descendants::Child);
    let outcomes = run_cells(&[format!("late/{cell}")], 1);
    assert_all(&outcomes, "with a late warden", Outcome::is_clean);
}

/// Runs the cells, and checks that a process that has nothing to do with them is not affected.
fn assert_nothing_survives(cells: &[impl Display], title: &str, at_once: usize) {
    let bystander = Bystander::start();
    let outcomes = run_cells(cells, at_once);
    bystander.assert_unharmed();

    let summary = summary(&outcomes, title);
    show(&summary);
    assert_all(&outcomes, &summary, Outcome::is_clean);
}

fn assert_all(outcomes: &[Outcome], summary: &str, is_good: fn(&Outcome) -> bool) {
    let failed: Vec<String> = outcomes
        .iter()
        .filter(|outcome| !is_good(outcome))
        .map(ToString::to_string)
        .collect();
    assert!(
        failed.is_empty(),
        "{summary}\n{} of {} cells failed:\n{}",
        failed.len(),
        outcomes.len(),
        failed.join("\n")
    );
}

fn number_in_variable<T: FromStr<Err: Display>>(name: &str) -> Option<T> {
    let text = std::env::var(name).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|error| panic!("{name}: {error}")),
    )
}

/// Prints a line past a harness that captures the output of `println!`.
fn show(text: &str) {
    writeln!(std::io::stdout(), "{text}").unwrap();
}
