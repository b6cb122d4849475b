//! Compares the figures of a run with their targets.

use super::table::Table;

/// A target: `figure / against` (or `figure` alone) is at most `factor`, or at least `factor` if
/// `at_least` is set.
pub struct Mark {
    pub text: &'static str,
    pub figure: &'static str,
    pub against: Option<&'static str>,
    pub factor: f64,
    pub unit: &'static str,
    pub at_least: bool,
}

/// Requires that `figure` is at most `factor` times `against`.
pub const fn at_most(
    text: &'static str,
    figure: &'static str,
    against: &'static str,
    factor: f64,
) -> Mark {
    Mark {
        text,
        figure,
        against: Some(against),
        factor,
        unit: "x",
        at_least: false,
    }
}

/// Prints each mark whose figures this run has measured.
pub fn print(table: &Table, marks: &[Mark]) {
    println!();
    for mark in marks {
        let Some(ratio) = measured_ratio(table, mark) else {
            continue;
        };
        let is_met = if mark.at_least {
            ratio >= mark.factor
        } else {
            ratio <= mark.factor
        };
        let result = if is_met { "met" } else { "NOT MET" };
        println!("{result:<8} {:<62} {ratio:.2}{}", mark.text, mark.unit);
    }
}

/// Returns the value to compare with the mark's factor, if this run has measured it.
fn measured_ratio(table: &Table, mark: &Mark) -> Option<f64> {
    let figure = table.get(mark.figure)?;
    match mark.against {
        Some(against) => Some(figure / table.get(against)?),
        None => Some(figure),
    }
}
