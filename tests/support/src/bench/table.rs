//! Prints the figures of a run as they are measured, and then as Markdown for BENCHMARKS.md.

/// Every figure so far, by name.
pub struct Table {
    figures: Vec<Figure>,
}

struct Figure {
    name: String,
    value: f64,
    unit: String,
}

/// A label, and the name of a figure for each further column. `a/b` is the ratio of two figures.
pub type Row = (String, Vec<String>);

/// A figure, the one to compare it with, and their ratio.
pub fn compared(label: &str, figure: &str, against: &str) -> Row {
    let ratio = format!("{figure}/{against}");
    let columns = vec![figure.to_owned(), against.to_owned(), ratio];
    (label.to_owned(), columns)
}

impl Table {
    /// Creates an empty table, and prints its heading.
    pub fn new() -> Self {
        println!(
            "{:<34} {:>12} {:<5} ratio-to-floor",
            "name", "value", "unit"
        );
        Self {
            figures: Vec::new(),
        }
    }

    /// Adds and prints one figure, and returns it. With a `floor`, it also prints the ratio of the
    /// figure to that value.
    pub fn figure(
        &mut self,
        name: impl Into<String>,
        value: f64,
        unit: &str,
        floor: Option<f64>,
    ) -> f64 {
        let name = name.into();
        let digits = if value < 100.0 { 2 } else { 0 };
        let ratio = match floor {
            Some(floor) => format!("{:.2}", value / floor),
            None => "-".to_owned(),
        };
        println!("{name:<34} {value:>12.digits$} {unit:<5} {ratio}");
        self.figures.push(Figure {
            name,
            value,
            unit: unit.to_owned(),
        });
        value
    }

    /// Adds and prints the median of `values`, multiplied by `scale`, and returns it.
    pub fn median(
        &mut self,
        name: impl Into<String>,
        values: &[f64],
        scale: f64,
        unit: &str,
        floor: Option<f64>,
    ) -> f64 {
        let mut values = values.to_vec();
        values.sort_by(f64::total_cmp);
        let median = values.get(values.len() / 2).copied().unwrap_or(f64::NAN);
        self.figure(name, median * scale, unit, floor)
    }

    pub fn get(&self, name: &str) -> Option<f64> {
        self.find(name).map(|figure| figure.value)
    }

    /// Prints the rows whose first figure this run has measured.
    pub fn markdown(&self, header: &[&str], rows: impl IntoIterator<Item = Row>) {
        println!("\n| {} |", header.join(" | "));
        println!("|{}", "---|".repeat(header.len()));
        for (label, names) in rows {
            if self.find(&names[0]).is_none() {
                continue;
            }
            let cells: Vec<_> = names
                .iter()
                .map(|name| self.format_cell(name).unwrap_or_else(|| "-".to_owned()))
                .collect();
            println!("| {label} | {} |", cells.join(" | "));
        }
    }

    /// Formats a figure or a ratio. Returns `None` if this run has not measured it.
    fn format_cell(&self, name: &str) -> Option<String> {
        if let Some((figure, against)) = name.split_once('/') {
            return Some(format!("{:.2}", self.get(figure)? / self.get(against)?));
        }
        let Figure { value, unit, .. } = self.find(name)?;
        // Show three significant digits of a small value.
        let digits = if *value < 10.0 {
            2
        } else if *value < 100.0 {
            1
        } else {
            0
        };
        Some(match unit.as_str() {
            "1/s" | "" => format!("{value:.0}"),
            "us" => format!("{value:.digits$} µs"),
            unit => format!("{value:.digits$} {unit}"),
        })
    }

    fn find(&self, name: &str) -> Option<&Figure> {
        self.figures.iter().find(|figure| figure.name == name)
    }
}
