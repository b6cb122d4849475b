//! Chooses the cells that a storm runs.

use std::collections::HashSet;

use peer::prelude::*;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use support::survival::{Cell, Descendants, State, Way};

/// Combines every state with every kind of descendant, in four ways each. Every way meets every
/// state and every kind.
pub(super) fn table() -> Vec<Cell> {
    let mut cells = Vec::new();
    for (row, &state) in State::ALL.iter().enumerate() {
        for (column, &descendants) in Descendants::ALL.iter().enumerate() {
            for round in 0..4 {
                let way = Way::PLAIN[(row + column + 3 * round) % Way::PLAIN.len()];
                // The four rounds have the four combinations of connection and link.
                cells.push(Cell {
                    tcp: round % 2 != column % 2,
                    linked: round / 2 == row % 2,
                    ..Cell::new(way, state, descendants)
                });
            }
        }
    }

    cells.retain(Cell::makes_sense);
    cells.extend(below_cargo(Way::KillCargo));
    cells
}

/// Returns cells whose origin runs below a cargo that is killed.
pub(super) fn below_cargo(way: Way) -> [Cell; 4] {
    let over_tcp = |cell| Cell { tcp: true, ..cell };
    [
        Cell::new(way, State::Idle, Descendants::Daemon),
        over_tcp(Cell::new(way, State::Busy, Descendants::Forker)),
        Cell::new(way, State::Booting, Descendants::Hidden),
        over_tcp(Cell::new(way, State::BeforeHello, Descendants::NestedTest)),
    ]
}

/// Returns random cells, the same ones for the same seed.
pub(super) fn random(count: usize, seed: u64) -> Vec<Cell> {
    let mut random = StdRng::seed_from_u64(seed);
    let mut cells = Vec::new();
    while cells.len() < count {
        let cell = random_cell(&mut random);
        if cell.makes_sense() {
            cells.push(cell);
        }
    }
    cells
}

fn random_cell(random: &mut StdRng) -> Cell {
    let has_cargo = random.random_ratio(1, 50);
    let ways = if has_cargo { Way::CARGO } else { Way::PLAIN };
    let way = *ways.choose(random).unwrap();
    let state = *State::ALL.choose(random).unwrap();
    let descendants = *Descendants::ALL.choose(random).unwrap();

    // Half of the signals come at a random moment.
    let is_timed = way.is_signal() && random.random();
    let after_ms = is_timed.then(|| random.random_range(0..400));
    Cell {
        way,
        state,
        descendants,
        tcp: random.random(),
        linked: random.random(),
        after_ms,
    }
}

#[peer_test]
fn the_table_has_every_pair() {
    let cells = table();
    assert!(cells.len() >= 300, "{} cells", cells.len());
    let different: HashSet<String> = cells.iter().map(Cell::to_string).collect();
    assert_eq!(different.len(), cells.len());

    let has = |matches: &dyn Fn(&Cell) -> bool| cells.iter().any(matches);
    for &state in State::ALL {
        for &way in Way::PLAIN {
            let is_there = has(&|cell| cell.way == way && cell.state == state);
            assert!(is_there, "{way} and {state}");
        }
        for tcp in [false, true] {
            let is_there = has(&|cell| cell.tcp == tcp && cell.state == state);
            assert!(is_there, "{state} with `tcp: {tcp}`");
        }
    }
    for &descendants in Descendants::ALL {
        for &way in Way::PLAIN {
            let is_there = has(&|cell| cell.way == way && cell.descendants == descendants);
            assert!(is_there, "{way} and {descendants}");
        }
    }
}

#[peer_test]
fn a_name_or_a_seed_repeats_cells() {
    for cell in table().into_iter().chain(random(1000, 1)) {
        assert_eq!(cell.to_string().parse(), Ok(cell));
    }
    assert_eq!(random(100, 7), random(100, 7));
}
