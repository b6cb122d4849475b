//! The one parser for the values of environment variables and flags.
//!
//! Letter case and surrounding white space are ignored, and an empty variable counts as unset. A
//! parser's error describes the valid values, and [`parse_variable`] adds the variable's name.

use std::fmt::{self, Display};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use crate::util::variables::{self, KNOWN_VARIABLES};

/// The values that a parser accepts. The text completes "set it to".
#[derive(Debug, PartialEq, Eq)]
pub enum ExpectedSetting {
    Switch,
    Number { least: String, most: String },
    Factor,
    OneOf(Vec<&'static str>),
    Time,
    IpAddress,
}

impl Display for ExpectedSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Switch => f.write_str("1, true, yes or on, or to 0, false, no or off"),
            Self::Number { least, most } => write!(f, "a whole number from {least} to {most}"),
            Self::Factor => f.write_str("a number above 0, such as 4 or 1.5"),
            Self::OneOf(names) => f.write_str(&names.join("|")),
            Self::Time => f.write_str("a time such as 90s, 1m30s or off"),
            Self::IpAddress => f.write_str("an IP address such as 10.0.0.7"),
        }
    }
}

impl std::error::Error for ExpectedSetting {}

/// A variable whose value its parser has refused.
#[derive(Clone, Debug)]
pub struct InvalidVariable {
    name: String,
    value: String,
    expected: String,
}

impl Display for InvalidVariable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} is `{}`; set it to {}, or unset it",
            self.name, self.value, self.expected
        )
    }
}

impl std::error::Error for InvalidVariable {}

/// The trimmed value of a variable, unless it is unset or empty.
pub fn read_text(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?;
    match value.to_string_lossy().trim() {
        "" => None,
        text => Some(text.to_owned()),
    }
}

/// Returns the file that a variable names. If the variable names a directory, returns the file
/// `default` in it.
pub fn read_file_path(name: &str, default: &str) -> Option<PathBuf> {
    let mut path = PathBuf::from(read_text(name)?);

    // Cargo runs a test in its package directory, but the user typed the path in the shell's
    // directory. So try the path relative to `PWD` first.
    if let Some(shell_directory) = std::env::var_os("PWD") {
        let candidate = Path::new(&shell_directory).join(&path);
        if candidate.exists() {
            path = candidate;
        }
    }

    if path.is_dir() {
        path.push(default);
    }
    Some(path)
}

/// Returns the seed that `PEER_SEED` sets. Also records the use of the variable, so that the run
/// does not report it as having no effect.
pub fn seed() -> Result<Option<u64>, InvalidVariable> {
    variables::mark_used("PEER_SEED");
    parse_variable("PEER_SEED", |text| parse_number(text, 0..=u64::MAX))
}

/// Multiplies a time limit by `PEER_TIMETRAP_FACTOR`.
pub fn scale_limit(limit: Duration) -> Result<Duration, InvalidVariable> {
    let factor = parse_variable("PEER_TIMETRAP_FACTOR", parse_factor)?.unwrap_or(1.0);
    Ok(Duration::try_from_secs_f64(limit.as_secs_f64() * factor).unwrap_or(Duration::MAX))
}

/// Like [`scale_limit`], for the limit of a boot or a stop. A factor below 1 is ignored, because it
/// could make a healthy peer miss the limit. An invalid factor is ignored, too.
pub fn extend_limit(limit: Duration) -> Duration {
    scale_limit(limit).unwrap_or(limit).max(limit)
}

/// Parses a variable. The error of `parse` describes the valid values.
pub fn parse_variable<T, E: Display>(
    name: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<Option<T>, InvalidVariable> {
    let Some(value) = read_text(name) else {
        return Ok(None);
    };

    match parse(&value) {
        Ok(parsed) => Ok(Some(parsed)),
        Err(expected) => Err(InvalidVariable {
            name: name.into(),
            value,
            expected: expected.to_string(),
        }),
    }
}

/// Whether a variable is set to any value that does not mean "off". [`invalid_switches`] reports
/// misspelled values of this crate's own switches.
pub fn is_on(name: &str) -> bool {
    read_text(name).is_some_and(|text| !is_off(&text))
}

pub fn is_off(text: &str) -> bool {
    parse_switch(text) == Ok(false)
}

/// Returns an error message for each switch whose value means neither on nor off.
pub fn invalid_switches() -> impl Iterator<Item = String> {
    KNOWN_VARIABLES
        .iter()
        .filter(|variable| variable.is_switch)
        .filter_map(|variable| parse_variable(variable.name, parse_switch).err())
        .map(|error| error.to_string())
}

pub fn parse_switch(text: &str) -> Result<bool, ExpectedSetting> {
    match &*text.trim().to_lowercase() {
        "1" | "true" | "yes" | "on" => Ok(true),
        "0" | "false" | "no" | "off" => Ok(false),
        _ => Err(ExpectedSetting::Switch),
    }
}

pub fn parse_number<N: FromStr + PartialOrd + Display>(
    text: &str,
    range: RangeInclusive<N>,
) -> Result<N, ExpectedSetting> {
    match text.trim().parse() {
        Ok(number) if range.contains(&number) => Ok(number),
        _ => Err(ExpectedSetting::Number {
            least: range.start().to_string(),
            most: range.end().to_string(),
        }),
    }
}

pub fn parse_factor(text: &str) -> Result<f64, ExpectedSetting> {
    match text.trim().parse::<f64>() {
        Ok(factor) if factor.is_finite() && factor > 0.0 => Ok(factor),
        _ => Err(ExpectedSetting::Factor),
    }
}

pub fn parse_one_of<T: Copy>(
    text: &str,
    choices: &[(&'static str, T)],
) -> Result<T, ExpectedSetting> {
    for (name, value) in choices {
        if name.eq_ignore_ascii_case(text.trim()) {
            return Ok(*value);
        }
    }

    let names = choices.iter().map(|(name, _)| *name).collect();
    Err(ExpectedSetting::OneOf(names))
}

/// Parses a time limit. A plain number means seconds. `off`, `no`, `false` and `0` mean
/// `Duration::MAX`, and any other zero, such as `0s`, is invalid. The macros accept the same
/// values.
pub fn parse_duration(text: &str) -> Result<Duration, ExpectedSetting> {
    if is_off(text) {
        return Ok(Duration::MAX);
    }

    let duration = match text.trim().parse() {
        Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
        // Convert to lower case first, since humantime reads an upper-case `M` as months.
        Err(_) => parse_time_with_units(&text.to_lowercase()),
    };
    duration
        .filter(|duration| !duration.is_zero())
        .ok_or(ExpectedSetting::Time)
}

/// Parses a time such as `1m 30s`. It adds the terms itself, because humantime can panic if their
/// sum overflows.
pub fn parse_time_with_units(text: &str) -> Option<Duration> {
    let bytes = text.trim_end().as_bytes();
    if bytes.is_empty() {
        return None;
    }

    // A term ends with the last letter of its unit.
    let ends_term =
        |byte: &u8, next: &u8| byte.is_ascii_alphabetic() && !next.is_ascii_alphabetic();
    let mut sum = Duration::ZERO;
    for term in bytes.chunk_by(|byte, next| !ends_term(byte, next)) {
        let term = str::from_utf8(term).ok()?;
        let time = humantime::parse_duration(term).ok()?;
        sum = sum.checked_add(time)?;
    }
    Some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_as_people_type_them() {
        assert!(
            ["0", "False", " NO ", "off"]
                .iter()
                .all(|text| parse_switch(text) == Ok(false))
        );
        assert!(
            ["1", "TRUE", "yes\r", "On"]
                .iter()
                .all(|text| parse_switch(text) == Ok(true))
        );
        assert_eq!(
            [" 1.5", "2.0", "4"].map(parse_factor),
            [Ok(1.5), Ok(2.0), Ok(4.0)]
        );
        assert_eq!(parse_one_of(" JSON", &[("terse", 1), ("json", 2)]), Ok(2));

        for text in [
            "90",
            "90 s",
            "1m30s",
            "1M 30S",
            "1.5min",
            "90000ms",
            " 90 seconds ",
        ] {
            assert_eq!(parse_duration(text), Ok(Duration::from_secs(90)), "{text}");
        }
        assert_eq!(parse_duration("OFF"), Ok(Duration::MAX));
    }

    #[test]
    fn other_values_are_refused() {
        for text in [
            "maybe",
            "-1",
            "nan",
            "inf",
            "1,5",
            "0.0",
            "0s",
            "99999999999999999h",
            "18446744073709551615s 1000ms",
        ] {
            assert!(
                parse_switch(text).is_err()
                    && parse_factor(text).is_err()
                    && parse_duration(text).is_err(),
                "{text}"
            );
        }
        assert_eq!(
            parse_number("9", 1..=8).unwrap_err().to_string(),
            "a whole number from 1 to 8"
        );
    }
}
