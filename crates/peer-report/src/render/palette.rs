//! The colors of reports.

use std::borrow::Cow;
use std::fmt::Display;

use anstyle::{AnsiColor, Style};
use peer_base::text::sanitize;

use crate::verdict::TestVerdict;

/// The colors that are assigned to nodes in rotation. No other text uses these colors.
const NODE_COLORS: [AnsiColor; 6] = [
    AnsiColor::Cyan,
    AnsiColor::Magenta,
    AnsiColor::Blue,
    AnsiColor::BrightCyan,
    AnsiColor::BrightMagenta,
    AnsiColor::BrightBlue,
];

/// Whether text is colored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Palette {
    #[default]
    Plain,
    Colored,
}

impl Palette {
    pub fn colored_if(colored: bool) -> Self {
        if colored { Self::Colored } else { Self::Plain }
    }

    /// Makes text safe to print on a terminal. `Colored` preserves the color codes in the text.
    pub fn sanitize(self, text: &str) -> Cow<'_, str> {
        match self {
            Self::Plain => sanitize::text(text),
            Self::Colored => sanitize::colored(text),
        }
    }

    pub(crate) fn dim(self, text: impl Display) -> String {
        self.paint(Style::new().dimmed(), text)
    }

    /// Paints a failure or an error red.
    pub fn failure(self, text: impl Display) -> String {
        self.paint(AnsiColor::Red.on_default(), text)
    }

    /// Paints a warning, or a result that is neither a pass nor a failure, yellow.
    pub fn warning(self, text: impl Display) -> String {
        self.paint(AnsiColor::Yellow.on_default(), text)
    }

    /// Paints text in the color of the node with this number.
    pub fn node(self, number: usize, text: impl Display) -> String {
        let color = NODE_COLORS[number % NODE_COLORS.len()];
        self.paint(color.on_default(), text)
    }

    fn paint(self, style: Style, text: impl Display) -> String {
        match self {
            Self::Plain => text.to_string(),
            Self::Colored => format!("{style}{text}{style:#}"),
        }
    }

    pub(crate) fn bold(self, text: impl Display) -> String {
        self.paint(Style::new().bold(), text)
    }

    /// Paints a pass green.
    pub fn success(self, text: impl Display) -> String {
        self.paint(AnsiColor::Green.on_default(), text)
    }

    /// Paints text in the color of a verdict.
    pub fn verdict(self, verdict: &TestVerdict, text: impl Display) -> String {
        match verdict {
            TestVerdict::Passed => self.success(text),
            TestVerdict::Flaky { .. } | TestVerdict::Ignored(_) | TestVerdict::Skipped(_) => {
                self.warning(text)
            }
            _ => self.failure(text),
        }
    }
}
