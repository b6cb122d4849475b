//! Parses a schedule file, which a test report wrote or a user edited.
//!
//! ```text
//! peer schedule 6           the header, with the version of the format
//! repeat 3                  settings, before the first fault
//! wait 1s                   a gap
//! start isolate 0 for 5s    a fault; with `start`, the next line does not wait for its end
//! wait 2s
//! kill 1 for 1s             a fault that begins 2 s after `isolate` has begun
//! end                       the last line, whose lack shows that a file is incomplete
//! ```
//!
//! This file parses the sequence of lines, `step` parses a fault, and `values` parses durations and
//! numbers. The parser accepts what people type and editors save: any case, `-` for `_`, a space
//! before a unit, and all kinds of line ends. Any known version in the header allows all lines.

mod error;
mod step;
mod values;

use std::mem;
use std::time::Duration;

use self::error::{LineError, ParseError};
use super::invalid_fault::InvalidFault;
use super::schedule::{HEADER, Schedule, Step, Target, VERSIONS, same_node_origin};
use super::words::{self, Word};

const BYTE_ORDER_MARK: char = '\u{feff}';
/// The first words of the lines that apply to the whole schedule.
const SETTINGS: [&str; 6] = [
    "repeat",
    "allow_idle_faults",
    "client_patience",
    "client_pace",
    "client_retries",
    "client_returns",
];

/// Parses a schedule. `check` returns an error for a step that the test cannot run.
pub(crate) fn parse(
    text: &str,
    check: impl Fn(&Step) -> Result<(), InvalidFault>,
) -> Result<Schedule, ParseError> {
    let text = text
        .trim_start_matches(BYTE_ORDER_MARK)
        .replace("\r\n", "\n");
    let mut parser = Parser::default();
    let mut last_number = 1;

    for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
        let split =
            words::split(line).map_err(|why| ParseError::in_line(number, line, why.into()))?;
        if split.words.is_empty() {
            continue;
        }
        parser
            .parse_line(&split.words, &check)
            .map_err(|why| ParseError::in_line(number, split.without_comment, why))?;
        last_number = number;
    }

    if parser.has_ended {
        Ok(parser.schedule)
    } else {
        Err(ParseError::Incomplete { last: last_number })
    }
}

#[derive(Default)]
struct Parser {
    schedule: Schedule,
    /// The time from which the next wait counts: the end of the last fault, or its beginning if its
    /// line has `start`.
    now: Duration,
    /// The sum of the waits since the last fault line.
    wait: Duration,
    has_header: bool,
    has_ended: bool,
}

impl Parser {
    /// Parses a line that is not empty.
    fn parse_line(
        &mut self,
        line: &[Word],
        check: impl Fn(&Step) -> Result<(), InvalidFault>,
    ) -> Result<(), LineError> {
        let keywords = words::keywords(line);
        if self.has_ended {
            return Err(LineError::Rule("only comments may follow `end`"));
        }
        if !self.has_header {
            check_header(&keywords)?;
            self.has_header = true;
            return Ok(());
        }

        match &keywords[..] {
            ["end"] => {
                self.schedule.rest = (self.now + self.wait).saturating_sub(self.schedule.end());
                self.has_ended = true;
            }
            ["wait", duration @ ..] => {
                let total = self.wait + values::parse_duration(duration)?;
                self.wait = values::check_duration_limit(total)?;
            }
            [name, value @ ..] if SETTINGS.contains(&&*name.replace('-', "_")) => {
                self.parse_setting(&name.replace('-', "_"), value)?;
            }
            ["start"] | ["start", "wait" | "end" | "start", ..] => {
                return Err(LineError::Rule(
                    "a fault must follow `start`, as in `start kill 0 for 2s`",
                ));
            }
            ["start", ..] => {
                let step = self.parse_fault(&line[1..], check)?;
                self.add_step(step.at, step);
            }
            _ => {
                let step = self.parse_fault(line, check)?;
                self.add_step(step.end(), step);
            }
        }
        Ok(())
    }

    fn parse_setting(&mut self, name: &str, value: &[&str]) -> Result<(), LineError> {
        let schedule = &mut self.schedule;
        let was_set = match name {
            "repeat" => {
                let passes = values::parse_factor(value)?;
                schedule.repeat.replace(passes).is_some()
            }
            "allow_idle_faults" => {
                if !value.is_empty() {
                    return Err(LineError::Rule("`allow_idle_faults` takes no value"));
                }
                mem::replace(&mut schedule.allows_idle_faults, true)
            }
            "client_pace" => {
                let pace = values::parse_factor(value)?;
                schedule.clients.pace.replace(pace).is_some()
            }
            "client_retries" => {
                let retries = values::parse_factor(value)?;
                schedule.clients.retries.replace(retries).is_some()
            }
            "client_returns" => {
                let returns = values::parse_factor(value)?;
                schedule.clients.returns.replace(returns).is_some()
            }
            _ => {
                let patience = values::parse_duration(value)?;
                schedule.clients.patience.replace(patience).is_some()
            }
        };

        if was_set || !schedule.steps.is_empty() {
            return Err(LineError::MisplacedSetting(name.to_owned()));
        }
        Ok(())
    }

    /// Parses a fault, and checks that the test can run it.
    fn parse_fault(
        &self,
        line: &[Word],
        check: impl Fn(&Step) -> Result<(), InvalidFault>,
    ) -> Result<Step, LineError> {
        let step = step::parse_step(line, self.now + self.wait)?;
        let target = self.resolve_same_node(&step)?;
        check(&step.aimed_at(target))?;
        Ok(step)
    }

    /// Adds a step. The wait of the following lines counts from `next_wait_from`.
    fn add_step(&mut self, next_wait_from: Duration, step: Step) {
        self.now = next_wait_from;
        self.wait = Duration::ZERO;
        self.schedule.steps.push(step);
    }

    /// Returns the target of a new step, or the target for which its `same node` stands.
    fn resolve_same_node(&self, step: &Step) -> Result<Target, LineError> {
        if step.target != Target::Same {
            return Ok(step.target.clone());
        }
        if step.trigger.is_some() {
            return Err(LineError::Rule(
                "a trigger cannot aim at `same node`; write `it`",
            ));
        }

        match same_node_origin(&self.schedule.steps) {
            Some(origin) => Ok(origin.target.clone()),
            None => Err(LineError::Rule(
                "`same node` needs an earlier fault without `when`",
            )),
        }
    }
}

fn check_header(keywords: &[&str]) -> Result<(), LineError> {
    let line = keywords.join(" ");
    let version = line.strip_prefix(HEADER).ok_or(LineError::NoHeader)?;
    if VERSIONS.contains(&version.trim()) {
        Ok(())
    } else {
        Err(LineError::UnknownVersion)
    }
}

/// A schedule with every kind of line in format version 1. Later releases must still be able to
/// parse it.
#[cfg(test)]
pub(crate) const PINNED: &str = "peer schedule 1\nwait 1.5s\nkill 0,2 for 2s\nwait 0ns\n\
                                 pause leader for 250ms\nwait 1s\npower_off all for 1s\nwait 1s\n\
                                 delay_syncs 500µs 1 for 1s\nwait 1s\nisolate 1 for 1s\nwait 1s\n\
                                 partition 0,1 for 90s\nwait 1s\nmute 2 for 1s\nwait 1s\n\
                                 delay 50ms all for 1s\nwait 1s\nloss 0.1 0 for 1s\nwait 3s\n\
                                 end\n";

/// A schedule with every kind of line that format version 3 adds. Later releases must still be able
/// to parse it.
#[cfg(test)]
pub(crate) const PINNED_3: &str = r#"peer schedule 3
wait 1s
start ring 0,3,1,4,2 for 4s
wait 500ms
custom Leave leader for 1s
wait 2s
start flip_bit 7 "Data/**/*.blk" 1 for 3s
wait 1s
custom "add member" 0,2 for 1s
wait 3s
start truncate 8 "my ""old"" log #1" all for 2s
wait 0ns
kill 0 for 1s
wait 2s
end
"#;

/// A schedule with every kind of line that format version 4 adds. Later releases must still be able
/// to parse it.
#[cfg(test)]
pub(crate) const PINNED_4: &str = r#"peer schedule 4
wait 0ns
isolate it for 2.5s when "Won election for" after 30ms
wait 1s
start slow 0.1 2 for 4s where leader is 2
wait 500ms
power_off all for 1s when synced "Wal/*" after 0ns
wait 1s
partition 0,3 for 1s where leader is 0 and spare is 4
wait 3s
end
"#;

/// A schedule with every kind of line that format version 5 adds. Later releases must still be able
/// to parse it.
#[cfg(test)]
pub(crate) const PINNED_5: &str = r#"peer schedule 5
wait 1s
start advance_clock 90s leader for 2s
wait 1s
set_back_clock 400d 0,2 for 2s
wait 0ns
drift_clock 1.05 it for 1s when "Won" after 0ns
wait 1s
strobe_clock 1h every 10ms all for 1s
wait 1s
end
"#;

/// A schedule with every kind of line that format version 6 adds. Later releases must still be able
/// to parse it.
#[cfg(test)]
pub(crate) const PINNED_6: &str = r#"peer schedule 6
repeat 3
client_patience 7.5s
client_pace 4
wait 1s
start isolate 2 for 3s where leader is 2
wait 100ms
pause same node for 2s
wait 0ns
power_off it for 1s when syncing "Snap/*" after 0ns
wait 2s
end
"#;

/// A schedule with every kind of line that format version 7 adds. Later releases must still be able
/// to parse it.
#[cfg(test)]
pub(crate) const PINNED_7: &str = "peer schedule 7
client_retries 20
client_returns 12
wait 1s
kill leader for 1s
wait 2s
end
";

/// A schedule with the line that format version 8 adds. Later releases must still be able to parse
/// it.
#[cfg(test)]
const PINNED_8: &str = "peer schedule 8
repeat 1
allow_idle_faults
wait 1s
isolate 0 for 1s
wait 2s
end
";

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        parse(text, |_| Ok(()))
            .map(|schedule| schedule.to_string())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn version_1_is_read_as_editors_save_it() {
        let typed = PINNED
            .replace("0,2", "2, 0")
            .replace("0.1", "10%")
            .replace("90s", "1 min 30 s")
            .replace('_', "-");
        for text in [
            PINNED.to_owned(),
            typed
                .replace("wait 0ns\n", "")
                .replace("wait 3s", "wait 1s\nwait 2s"),
            format!("\u{feff}{}", PINNED.replace('\n', "\r\n").trim_end()),
            format!(
                "# found on CI\n{}",
                PINNED
                    .replace(' ', "\u{a0}\t")
                    .replace('\n', " # why\r\r  ")
            ),
            PINNED.to_ascii_uppercase(),
        ] {
            assert_eq!(read(&text).as_deref(), Ok(PINNED), "{text}");
        }
    }

    #[test]
    fn only_a_torn_power_loss_needs_version_2() {
        let pinned = "peer schedule 2\nwait 0ns\ntorn_power_off 7 0,2 for 1s\nwait 0ns\nend\n";
        assert_eq!(read(pinned).as_deref(), Ok(pinned));
        assert_eq!(
            read_line("Torn-Power-Off 7 2, 0 for 1 s").as_deref(),
            Ok(pinned)
        );
        assert_eq!(
            read(&PINNED.replace("schedule 1", "schedule 2")).as_deref(),
            Ok(PINNED)
        );
    }

    #[test]
    fn version_3_is_read_as_people_type_it() {
        let pattern = "\"Data/**/*.blk\"";
        for text in [
            PINNED_3.to_owned(),
            format!(
                "\u{feff}{}",
                PINNED_3.replace('\n', " # it's \"why\r\n\t").trim_end()
            ),
            PINNED_3
                .replace("start", "  START\u{a0}")
                .replace("flip_bit", "Flip-Bit")
                .replace("0,3,1", "0, 3 1"),
            PINNED_3
                .replace(pattern, "Data/**/*.blk")
                .replace("Leave", "'Leave'"),
            PINNED_3
                .replace(pattern, "\u{201c}Data/**/*.blk\u{201d}")
                .replace("\"add member\"", "`add member`"),
            PINNED_3.replace("kill 0 for 1s\nwait 2s", "start kill 0 for 1s\nwait 3s"),
        ] {
            assert_eq!(read(&text).as_deref(), Ok(PINNED_3), "{text}");
        }
    }

    #[test]
    fn version_4_is_read_as_people_type_it() {
        for text in [
            PINNED_4.to_owned(),
            format!(
                "\u{feff}{}",
                PINNED_4.replace('\n', " # when \"why\r\n\t").trim_end()
            ),
            PINNED_4
                .replace("when", "WHEN")
                .replace("where leader is", "Where Leader\u{a0}IS")
                .replace(" it ", " It "),
            PINNED_4
                .replace("\"Won election for\"", "\u{201c}Won election for\u{201d}")
                .replace("\"Wal/*\"", "Wal/*"),
            PINNED_4
                .replace(" after 0ns", "")
                .replace("30ms", "30 ms")
                .replace("0.1", "10 %"),
        ] {
            assert_eq!(read(&text).as_deref(), Ok(PINNED_4), "{text}");
        }
        let targets = |line| {
            parse(&format!("peer schedule 4\n{line}\nend"), |_| Ok(()))
                .unwrap()
                .steps
                .remove(0)
                .target
        };
        assert_eq!(targets("kill it for 1s when x"), Target::Source);
        assert_eq!(targets("kill it for 1s"), Target::Role("it".to_owned()));
    }

    #[test]
    fn version_5_is_read_as_people_type_it() {
        for text in [
            PINNED_5.to_owned(),
            format!(
                "\u{feff}{}",
                PINNED_5.replace('\n', " # why\r\n\t").trim_end()
            ),
            PINNED_5
                .replace("90s", "1 min 30 s")
                .replace("400d", "400 days")
                .replace("1h every 10ms", "60m EVERY 10 ms"),
            PINNED_5
                .replace("_clock", "-Clock")
                .replace("1.05", "1.05x")
                .replace("schedule 5", "schedule 1"),
        ] {
            assert_eq!(read(&text).as_deref(), Ok(PINNED_5), "{text}");
        }
    }

    #[test]
    fn version_6_is_read_as_people_type_it() {
        for text in [
            PINNED_6.to_owned(),
            format!(
                "\u{feff}{}",
                PINNED_6.replace('\n', " # why\r\n\t").trim_end()
            ),
            PINNED_6
                .replace("repeat 3", "Repeat 3 times")
                .replace("pace 4", "pace 4x")
                .replace("client_", "Client-"),
            PINNED_6
                .replace("same node", "Same\u{a0}nodes")
                .replace("\"Snap/*\" after 0ns", "Snap/*"),
        ] {
            assert_eq!(read(&text).as_deref(), Ok(PINNED_6), "{text}");
        }
        assert!(
            read(&PINNED_6.replace("wait 2s", "repeat 2"))
                .unwrap_err()
                .contains("before the first fault")
        );
    }

    #[test]
    fn version_7_is_read_as_people_type_it() {
        for text in [
            PINNED_7.to_owned(),
            PINNED_7
                .replace("client_", "Client-")
                .replace("12", "12 times")
                .replace("schedule 7", "schedule 1"),
        ] {
            assert_eq!(read(&text).as_deref(), Ok(PINNED_7), "{text}");
        }
        for misplaced in [
            PINNED_7.replace("wait 1s", "client_retries 2"),
            PINNED_7.replace("wait 1s", "client_returns 2"),
        ] {
            assert!(read(&misplaced).unwrap_err().contains("write it once"));
        }
    }

    #[test]
    fn version_8_is_read_and_its_setting_takes_no_value() {
        assert_eq!(read(PINNED_8).as_deref(), Ok(PINNED_8));

        let with_value = PINNED_8.replace("faults", "faults off");
        assert!(read(&with_value).unwrap_err().contains("takes no value"));
        let twice = PINNED_8.replace("repeat 1", "allow_idle_faults");
        assert!(read(&twice).unwrap_err().contains("write it once"));
    }

    #[test]
    fn a_wait_after_start_counts_from_the_beginning_of_the_fault() {
        let schedule = parse(PINNED_3, |_| Ok(())).unwrap();
        let begins: Vec<_> = schedule
            .steps
            .iter()
            .map(|step| step.at.as_millis())
            .collect();
        assert_eq!(
            (begins, schedule.rest.as_secs()),
            (vec![1000, 1500, 4500, 5500, 9500, 9500], 1)
        );
    }

    #[test]
    fn only_a_new_form_needs_a_later_version() {
        for (lines, version) in [
            ("start kill 0 for 1s\nwait 1s\nkill 1 for 1s", "1"),
            ("kill 0 for 1s\n    kill 1 for 1s", "1"),
            ("start kill 0 for 1s\nkill 1 for 1s", "3"),
            ("ring all for 1s", "3"),
            ("custom \"for\" 0 for 1s", "3"),
            ("truncate 1 x 0 for 1s", "3"),
            ("kill when for 1s", "1"),
            ("slow 0.5 0 for 1s", "4"),
            ("kill same for 1s", "1"),
            ("client_pace 2", "6"),
            ("client_retries 1", "7"),
            ("repeat 2\nclient_returns 1", "7"),
            (
                "kill it for 1s when syncing\nkill it for 1s when syncing after 1ms",
                "4",
            ),
        ] {
            assert!(
                read_line(lines)
                    .unwrap()
                    .starts_with(&format!("{HEADER} {version}\n")),
                "{lines}"
            );
        }
    }

    fn read_line(line: &str) -> Result<String, String> {
        read(&format!("peer schedule 1\n{line}\nend"))
    }

    #[test]
    fn a_space_may_precede_each_unit() {
        for (typed, meant) in [
            ("loss 10 % 0 for 2 s", "loss 0.1 0 for 2s"),
            ("loss 0.5 % 0, 2 for 1.5 s", "loss 0.005 0,2 for 1500ms"),
            ("delay 50 ms 1 for 2s", "delay 50ms 1 for 2s"),
            (
                "delay 0.5 seconds leader for 2s",
                "delay 500ms leader for 2s",
            ),
            ("delay 1 s 500 ms 0 2 for 2s", "delay 1500ms 0,2 for 2s"),
            ("delay 1min 30 s all for 2s", "delay 90s all for 2s"),
            (
                "delay_syncs 500 \u{3bc}s 1 for 2s",
                "delay_syncs 500us 1 for 2s",
            ),
            ("delay 50 ms ms for 2s", "delay 50ms ms for 2s"),
            ("delay 0 0 for 2s", "delay 0ns 0 for 2s"),
        ] {
            assert_eq!(read_line(typed), Ok(read_line(meant).unwrap()), "{typed}");
        }
    }

    #[test]
    fn an_error_blames_the_wrong_word() {
        for (line, rule, word) in [
            ("loss 110 % 0 for 2s", "a share", "not `110%`"),
            ("loss 0,5 % 0 for 2s", "a share", "not `0,5%`"),
            ("loss 10 % for 2s", "the target", "it is missing"),
            ("delay 50 1 for 2s", "a time", "not `50`"),
            ("delay 50 mss 1 for 2s", "a time", "not `50`"),
            ("delay 50 ms 1x for 2s", "the target", "not `1x`"),
            ("torn_power_off all for 2s", "a seed", "not `all`"),
            ("flip_bit *.log 0 for 2s", "a seed", "not `*.log`"),
            ("flip_bit 7 for 2s", "a pattern", "must follow the seed"),
            ("flip_bit 7 my log 0 for 2s", "the target", "not `log 0`"),
            ("flip_bit 7 \"my log 0 for 2s", "the quote", "is not closed"),
            ("truncate 7 \"my\"log 0 for 2s", "a space", "closing quote"),
            ("advance_clock -5s 0 for 2s", "a time", "not `-5s`"),
            (
                "advance_clock 300years 0 for 2s",
                "a clock cannot jump",
                "or more",
            ),
            ("drift_clock 5% 0 for 2s", "a rate", "not `5%`"),
            ("drift_clock NaN 0 for 2s", "the rate", "1.05"),
            ("strobe_clock 1s 10ms 0 for 2s", "`every`", "every 10ms`"),
            ("strobe_clock 1s every 0s 0 for 2s", "the period", "years"),
            ("delay 8days 0 for 2s", "the duration", "7 days"),
            (
                "kill it for 2s when sync a/*",
                "write `when syncing`",
                "a pattern",
            ),
            ("client_retries 0", "a whole number", "not `0`"),
            ("client_returns", "a whole number", "it is missing"),
            ("repeat 0", "a whole number", "not `0`"),
            ("client_pace 0.5", "a whole number", "not `0.5`"),
            ("kill same node for 1s", "`same node` needs", "`when`"),
            ("custom for 2s", "the name", "`custom`"),
            ("start wait 2s", "a fault must follow", "for 2s`"),
            ("delay for 2s", "a time", "it is missing"),
            ("kill 0 for 2 sek", "a time", "not `2 sek`"),
            (
                "kill it for 2s when_synced a/*",
                "write `when synced`",
                "two words",
            ),
            (
                "kill it when Ready for 2s",
                "the duration must come first",
                "ready\"`",
            ),
            ("kill it for 2s when", "the text", "leader\"`"),
            (
                "kill it for 2s when Won election",
                "put a text",
                "not `election`",
            ),
            ("kill it for 2s when synced", "a pattern", "`synced`"),
            ("kill it for 2s when x after", "a time", "it is missing"),
            (
                "kill all for 2s where leader is 2",
                "`where` needs ranks",
                "is 2`",
            ),
            (
                "kill 2 for 2s where leader = 2",
                "roles and ranks",
                "not `leader = 2`",
            ),
            (
                "kill 2 for 2s where leader is 2 and",
                "roles and ranks",
                "not `leader is 2 and`",
            ),
        ] {
            let refused = read_line(line).unwrap_err();
            assert!(
                refused.contains(&format!("`: {rule}")) && refused.ends_with(word),
                "{refused}"
            );
        }
    }

    #[test]
    fn damage_is_refused_with_its_line() {
        for (old, new, error) in [
            (
                "schedule 1",
                "schedule 9",
                "line 1, `peer schedule 9`: this release",
            ),
            (
                "peer schedule 1",
                "",
                "line 2, `wait 1.5s`: a schedule must begin",
            ),
            ("1.5s", "1,5s", "line 2, `wait 1,5s`: a time is a number"),
            ("1.5s", "15", "line 2, `wait 15`: a time is a number"),
            (
                "1.5s",
                "18446744073709551615s 1000ms",
                "line 2, `wait 18446744073709551615s 1000ms`: ",
            ),
            (
                "1.5s",
                "8days",
                "line 2, `wait 8days`: the duration exceeds",
            ),
            ("kill", "kil", "line 3, `kil 0,2 for 2s`: a line must begin"),
            (
                "kill 0,2",
                "partition 0 1,2",
                "line 3, `partition 0 1,2 for 2s`: the target must be one list",
            ),
            ("0,2", "-1", "line 3, `kill -1 for 2s`: the target"),
            (" for 2s", "", "line 3, `kill 0,2`: a fault line must end"),
            ("0.1", "10", "line 19, `loss 10 0 for 1s`: a share"),
            ("end\n", "", "line 20: the schedule is incomplete"),
            ("end\n", "end\nwait 1s", "line 22, `wait 1s`: only comments"),
        ] {
            let refused = read(&PINNED.replace(old, new)).unwrap_err();
            assert!(refused.starts_with(error), "{refused}");
        }
    }
}
