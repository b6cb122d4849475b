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
pub const fn most(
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
    for Mark {
        text,
        figure,
        against,
        factor,
        unit,
        at_least,
    } in marks
    {
        let against = against.map_or(Some(1.0), |against| table.get(against));
        let (Some(figure), Some(against)) = (table.get(figure), against) else {
            continue;
        };
        let ratio = figure / against;
        let met = if *at_least {
            ratio >= *factor
        } else {
            ratio <= *factor
        };
        println!(
            "{:<8} {text:<62} {ratio:.2}{unit}",
            if met { "met" } else { "NOT MET" }
        );
    }
}
