//! Parses a schedule file, which a test report wrote or a user edited.

use std::time::Duration;

use peer_base::text::truncate;
use peer_base::util::setting;
use peer_disk::Moment;
use peer_report::facts::clock_fault::ClockFault;

use super::bad_fault::BadFault;
use super::schedule::{
    Action, Event, Harm, Holder, LONGEST, MAGIC, Schedule, Step, Target, Trigger, VERSIONS,
    is_role, last_aimed,
};
use super::words::{self, QuoteError, Word};

/// The maximum number of bytes of a line that an error message quotes.
const QUOTED: usize = 80;
/// The maximum of `repeat` and `client_pace`.
const MOST_TIMES: u32 = 1_000;

/// Why a schedule is refused. Every message begins with a line number.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum ParseError {
    #[error("line {number}, `{}`: {why}", truncate::prefix(.text, QUOTED))]
    Line {
        number: usize,
        text: String,
        why: Mistake,
    },
    #[error("line {last}: the schedule is incomplete; the last line must be `end`")]
    Incomplete { last: usize },
}

/// What is wrong with one line.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum Mistake {
    /// A broken rule that needs no further facts.
    #[error("{0}")]
    Rule(&'static str),
    #[error("{rule}; it is missing")]
    Missing { rule: String },
    #[error("{rule}, not `{}`", truncate::prefix(.text, QUOTED))]
    Value { rule: String, text: String },
    #[error("a schedule must begin with `{MAGIC} {}`", VERSIONS[0])]
    NoHeader,
    #[error("this release of `peer` reads only version {}", VERSIONS.join(" or "))]
    Version,
    #[error("`{0}` applies to the whole schedule, so write it once, before the first fault")]
    MisplacedSetting(String),
    #[error(transparent)]
    Quote(#[from] QuoteError),
    #[error(transparent)]
    Fault(#[from] BadFault),
}

/// Parses a schedule. `check` returns an error for a step that the test cannot run.
pub(crate) fn parse(
    text: &str,
    check: impl Fn(&Step) -> Result<(), BadFault>,
) -> Result<Schedule, ParseError> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let (mut parser, mut last) = (Parser::default(), 1);
    for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
        let refuse = |line: &str, why| ParseError::Line {
            number,
            text: line.trim().to_owned(),
            why,
        };
        let (words, code) = words::split(line).map_err(|why| refuse(line, why.into()))?;
        if !words.is_empty() {
            parser
                .line(&words, &check)
                .map_err(|why| refuse(code, why))?;
            last = number;
        }
    }
    if parser.has_ended {
        Ok(parser.schedule)
    } else {
        Err(ParseError::Incomplete { last })
    }
}

#[derive(Default)]
struct Parser {
    schedule: Schedule,
    /// The time at which the last fault line handed over to the next line.
    now: Duration,
    /// The sum of the waits since that line.
    wait: Duration,
    has_begun: bool,
    has_ended: bool,
}

impl Parser {
    fn line(
        &mut self,
        line: &[Word],
        check: impl Fn(&Step) -> Result<(), BadFault>,
    ) -> Result<(), Mistake> {
        let words = words::keywords(line);
        match &words[..] {
            _ if self.has_ended => return Err(Mistake::Rule("only comments may follow `end`")),
            _ if !self.has_begun => match words.join(" ").strip_prefix(MAGIC).map(str::trim) {
                Some(version) if VERSIONS.contains(&version) => self.has_begun = true,
                Some(_) => return Err(Mistake::Version),
                None => return Err(Mistake::NoHeader),
            },
            ["end"] => {
                self.schedule.rest = (self.now + self.wait).saturating_sub(self.schedule.end());
                self.has_ended = true;
            }
            ["wait", words @ ..] => self.wait = limited(self.wait + time(&words.join(" "))?)?,
            [
                "repeat" | "client_patience" | "client-patience" | "client_pace" | "client-pace",
                rest @ ..,
            ] => {
                self.setting(&words[0].replace('-', "_"), rest)?;
            }
            ["start"] | ["start", "wait" | "end" | "start", ..] => {
                return Err(Mistake::Rule(
                    "a fault must follow `start`, as in `start kill 0 for 2s`",
                ));
            }
            _ => {
                let goes_on = words[0] == "start";
                let step = step(
                    &line[usize::from(goes_on)..],
                    self.now + std::mem::take(&mut self.wait),
                )?;
                check(&Step {
                    target: self.resolved(&step)?,
                    ..step.clone()
                })?;
                self.now = if goes_on { step.at } else { step.end() };
                self.schedule.steps.push(step);
            }
        }
        Ok(())
    }

    fn setting(&mut self, name: &str, value: &[&str]) -> Result<(), Mistake> {
        let Schedule {
            steps,
            repeat,
            clients,
            ..
        } = &mut self.schedule;
        let is_again = match name {
            "repeat" => repeat.replace(times(value)?).is_some(),
            "client_pace" => clients.pace.replace(times(value)?).is_some(),
            _ => clients.patience.replace(time(&value.join(" "))?).is_some(),
        };
        if is_again || !steps.is_empty() {
            return Err(Mistake::MisplacedSetting(name.to_owned()));
        }
        Ok(())
    }

    /// Returns the target of a new step, or the one for which its `same node` stands.
    fn resolved(&self, step: &Step) -> Result<Target, Mistake> {
        match step.target {
            Target::Same if step.trigger.is_some() => Err(Mistake::Rule(
                "a trigger cannot aim at `same node`; write `it`",
            )),
            Target::Same => Ok(last_aimed(&self.schedule.steps)
                .ok_or(Mistake::Rule(
                    "`same node` needs an earlier fault without `when`",
                ))?
                .target
                .clone()),
            _ => Ok(step.target.clone()),
        }
    }
}

fn times(words: &[&str]) -> Result<u32, Mistake> {
    let text = words.join(" ");
    let number = ["times", "x", "\u{d7}"]
        .iter()
        .find_map(|unit| text.strip_suffix(unit))
        .unwrap_or(&text);
    let number = number
        .trim()
        .parse()
        .ok()
        .filter(|number| (1..=MOST_TIMES).contains(number));
    number.ok_or_else(|| {
        broken(
            &format!("a whole number from 1 to {MOST_TIMES} must follow"),
            &text,
        )
    })
}

fn step(line: &[Word], at: Duration) -> Result<Step, Mistake> {
    let words = words::keywords(line);
    let name = words
        .first()
        .map(|name| name.replace('-', "_"))
        .unwrap_or_default();
    let end = words.iter().position(|word| *word == "for");
    if end.is_some_and(|end| {
        words[end..]
            .iter()
            .take_while(|word| !["when", "where"].contains(word))
            .any(|word| ["when_synced", "when_syncing"].contains(&&*word.replace('-', "_")))
    }) {
        return Err(Mistake::Rule(
            "write `when synced` or `when syncing` as two words",
        ));
    }
    let mut rest = words.get(1..end.unwrap_or(words.len())).unwrap_or_default();
    let action = match &*name {
        "kill" => Action::Kill,
        "pause" => Action::Pause,
        "slow" => Action::Slow(take_share(&mut rest)?),
        "power_off" => Action::PowerOff,
        "torn_power_off" => Action::TornPowerOff(take_seed(&mut rest, "the target")?),
        "isolate" => Action::Isolate,
        "partition" => Action::Partition,
        "mute" => Action::Mute,
        "ring" => Action::Ring,
        "delay_syncs" => Action::DelaySyncs(limited(take_time(&mut rest)?)?),
        "delay" => Action::Delay(limited(take_time(&mut rest)?)?),
        "skip_clock" => clock(ClockFault::Skip(take_time(&mut rest)?))?,
        "advance_clock" => clock(ClockFault::Advance(take_time(&mut rest)?))?,
        "set_back_clock" => clock(ClockFault::SetBack(take_time(&mut rest)?))?,
        "drift_clock" => clock(ClockFault::Drift(take_rate(&mut rest)?))?,
        "strobe_clock" => {
            let by = take_time(&mut rest)?;
            let rule =
                "`every` and a period must follow the jump, as in `strobe_clock 2s every 10ms`";
            rest = rest.strip_prefix(&["every"]).ok_or(Mistake::Rule(rule))?;
            clock(ClockFault::Strobe {
                by,
                period: take_time(&mut rest)?,
            })?
        }
        "loss" => Action::Loss(take_share(&mut rest)?),
        "flip_bit" | "truncate" => {
            let harm = if name == "truncate" {
                Harm::Truncate
            } else {
                Harm::FlipBit
            };
            let seed = take_seed(&mut rest, "the pattern")?;
            rest.split_off_first().ok_or(Mistake::Rule(
                "a pattern such as `\"*.log\"` must follow the seed",
            ))?;
            Action::Damage {
                harm,
                seed,
                pattern: line[2].text.clone(),
            }
        }
        "custom" => {
            rest.split_off_first()
                .ok_or(Mistake::Rule("the name of the fault must follow `custom`"))?;
            Action::Custom(line[1].text.clone())
        }
        _ => {
            let rule = "a line must begin with wait, kill, pause, slow SHARE, power_off, \
                        torn_power_off SEED, delay_syncs TIME, isolate, partition, mute, ring, \
                        delay TIME, loss SHARE, flip_bit SEED PATTERN, truncate SEED PATTERN, \
                        advance_clock TIME, set_back_clock TIME, drift_clock RATE, strobe_clock \
                        TIME every TIME, skip_clock TIME, custom NAME, repeat, client_patience, \
                        client_pace, start or end";
            return Err(Mistake::Rule(rule));
        }
    };
    let end = end.ok_or(Mistake::Rule(
        "a fault line must end with its duration, such as `for 2s`",
    ))?;
    // `0 1,2` looks like two sides, but would be read as one.
    let has_gap = rest
        .windows(2)
        .any(|it| !it[0].ends_with(',') && !it[1].starts_with(','));
    if action == Action::Partition && has_gap && rest.concat().contains(',') {
        let rule = "the target must be one list of ranks, such as `0,2`; the other nodes are the \
                    other side";
        return Err(broken(rule, &rest.join(" ")));
    }
    if rest.len() > 1 && rest.iter().any(|word| ["when", "where"].contains(word)) {
        return Err(Mistake::Rule(
            "the duration must come first, as in `kill it for 1s when \"ready\"`",
        ));
    }
    let mut target = target(rest)?;
    match &mut target {
        Target::Ranks(ranks) if action != Action::Ring => {
            ranks.sort_unstable();
            ranks.dedup();
        }
        _ => {}
    }
    let clause = (end..words.len())
        .find(|at| ["when", "where"].contains(&words[*at]))
        .unwrap_or(words.len());
    let lasting = time(&words[end + 1..clause].join(" "))?;
    let (trigger, holders) = match words.get(clause) {
        Some(&"when") => (Some(trigger(&line[clause + 1..])?), Vec::new()),
        Some(_) if matches!(target, Target::Ranks(_)) => (None, holders(&words[clause + 1..])?),
        Some(_) => {
            return Err(Mistake::Rule(
                "`where` needs ranks as the target, as in `kill 2 for 1s where leader is 2`",
            ));
        }
        None => (None, Vec::new()),
    };
    if trigger.is_some() && rest == ["it"] {
        target = Target::Source;
    }
    Ok(Step {
        at,
        action,
        target,
        lasting,
        trigger,
        holders,
    })
}

fn clock(fault: ClockFault) -> Result<Action, BadFault> {
    fault
        .check()
        .map(|()| Action::Clock(fault))
        .map_err(BadFault::Clock)
}

/// Parses the words after `when`.
fn trigger(line: &[Word]) -> Result<Trigger, Mistake> {
    let words = words::keywords(line);
    let (event, rest) = match (&words[..], line) {
        (["synced", _, rest @ ..], [_, pattern, ..]) => {
            (Event::Sync(Moment::After, pattern.text.clone()), rest)
        }
        // Without a pattern, `syncing` is the text of a line, as it is in version 4.
        (["syncing", next, rest @ ..], [_, pattern, ..]) if *next != "after" => {
            (Event::Sync(Moment::Before, pattern.text.clone()), rest)
        }
        (["synced"], _) => {
            return Err(Mistake::Rule(
                "a pattern such as `\"wal/*\"` must follow `synced`",
            ));
        }
        ([_, rest @ ..], [text, ..]) => (Event::Line(text.text.clone()), rest),
        _ => {
            return Err(Mistake::Rule(
                "the text of a log line must follow `when`, as in `when \"became leader\"`",
            ));
        }
    };
    let delay = match rest {
        [] => Duration::ZERO,
        ["after", delay @ ..] => time(&delay.join(" "))?,
        _ if ["sync", "syncs", "fsync"].contains(&words[0]) => {
            return Err(Mistake::Rule(
                "write `when syncing` or `when synced` before a pattern",
            ));
        }
        _ => {
            let rule = "put a text of several words in quotes; only a delay such as `after 30ms` \
                        may follow it";
            return Err(broken(rule, &rest.join(" ")));
        }
    };
    Ok(Trigger { event, delay })
}

/// Parses the words after `where`.
fn holders(words: &[&str]) -> Result<Vec<Holder>, Mistake> {
    let holder = |words: &[&str]| match *words {
        [role, "is", rank] | [role, "is", rank, "and"] if is_role(role) => Some(Holder {
            role: role.to_owned(),
            rank: rank.parse().ok()?,
        }),
        _ => None,
    };
    let holders = words
        .chunks(4)
        .map(holder)
        .collect::<Option<Vec<_>>>()
        .filter(|_| words.len() % 4 == 3);
    holders.ok_or_else(|| {
        broken(
            "roles and ranks must follow `where`, as in `leader is 2 and spare is 0`",
            &words.join(" "),
        )
    })
}

/// Consumes a duration from the start of `words`. The duration may have several parts, and a space
/// before each unit.
fn take_time(words: &mut &[&str]) -> Result<Duration, Mistake> {
    let is_part = |part: &[&str]| {
        let is_whole = part[0].ends_with(char::is_alphabetic) == (part.len() == 1);
        is_whole
            && part[part.len() - 1].ends_with(char::is_alphabetic)
            && duration(&part.join(" ")).is_some()
    };
    let mut taken = 0;
    while let Some(part) = [1, 2]
        .into_iter()
        .find_map(|count| words.get(taken..taken + count).filter(|it| is_part(it)))
    {
        taken += part.len();
    }
    let (text, rest) = words.split_at(taken.max(1).min(words.len()));
    *words = rest;
    unlimited_time(&text.join(" "))
}

/// Consumes a fraction or a percentage from the start of `words`. A space before `%` is allowed.
fn take_share(words: &mut &[&str]) -> Result<f64, Mistake> {
    let (text, rest) = words.split_at(if words.get(1) == Some(&"%") {
        2
    } else {
        words.len().min(1)
    });
    *words = rest;
    share(&text.concat())
}

fn take_rate(words: &mut &[&str]) -> Result<f64, Mistake> {
    let text = words.split_off_first().copied().unwrap_or_default();
    let rate = text.strip_suffix(['x', '\u{d7}']).unwrap_or(text).parse();
    rate.map_err(|_| {
        broken(
            "a rate is a factor, such as `1.05` for a clock that is 5 % fast",
            text,
        )
    })
}

fn take_seed(words: &mut &[&str], next: &str) -> Result<u64, Mistake> {
    let text = words.split_off_first().copied().unwrap_or_default();
    text.parse().map_err(|_| {
        broken(
            &format!("a seed must come before {next}, and is a whole number such as `7`"),
            text,
        )
    })
}

/// Returns the error for a `text` that violates `rule`.
fn broken(rule: &str, text: &str) -> Mistake {
    let rule = rule.to_owned();
    if text.is_empty() {
        Mistake::Missing { rule }
    } else {
        Mistake::Value {
            rule,
            text: text.to_owned(),
        }
    }
}

fn target(words: &[&str]) -> Result<Target, Mistake> {
    match words {
        ["all"] => Ok(Target::All),
        ["same", "node" | "nodes"] => Ok(Target::Same),
        [name] if is_role(name) => Ok(Target::Role((*name).to_owned())),
        _ => {
            let ranks = words
                .iter()
                .flat_map(|word| word.split(','))
                .filter(|rank| !rank.is_empty());
            let ranks: Option<Vec<usize>> = ranks.map(|rank| rank.parse().ok()).collect();
            let ranks = ranks.filter(|ranks| !ranks.is_empty()).map(Target::Ranks);
            ranks.ok_or_else(|| {
                broken(
                    "the target must be `all`, a role, or ranks such as `0,2`",
                    &words.join(" "),
                )
            })
        }
    }
}

fn time(text: &str) -> Result<Duration, Mistake> {
    limited(unlimited_time(text)?)
}

fn unlimited_time(text: &str) -> Result<Duration, Mistake> {
    duration(text).ok_or_else(|| {
        broken(
            "a time is a number with a unit, such as `500ms` or `1.5s`",
            text,
        )
    })
}

fn duration(text: &str) -> Option<Duration> {
    // Accept both the micro sign and the Greek letter mu.
    setting::parse_time_with_units(&text.replace(['\u{b5}', '\u{3bc}'], "u"))
}

fn limited(time: Duration) -> Result<Duration, Mistake> {
    if time <= LONGEST {
        Ok(time)
    } else {
        Err(Mistake::Rule("the duration exceeds the maximum of 7 days"))
    }
}

fn share(text: &str) -> Result<f64, Mistake> {
    let (number, whole) = text
        .strip_suffix('%')
        .map_or((text, 1.0), |percent| (percent, 100.0));
    let share = number
        .parse()
        .ok()
        .map(|number: f64| number / whole)
        .filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| {
        broken(
            "a share must be between 0 and 1, such as `0.1` or `10%`",
            text,
        )
    })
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
            (
                "kill it for 1s when syncing\nkill it for 1s when syncing after 1ms",
                "4",
            ),
        ] {
            assert!(
                read_line(lines)
                    .unwrap()
                    .starts_with(&format!("{MAGIC} {version}\n")),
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
                "schedule 7",
                "line 1, `peer schedule 7`: this release",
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
