//! Reads a schedule that a report wrote, or a person edited.

use std::time::Duration;

use super::schedule::{Action, LONGEST, MAGIC, Schedule, Step, Target, VERSION, is_role};
use crate::util::truncate;

/// How many bytes of a line an error repeats.
const QUOTED: usize = 80;

/// `check` says why a test cannot run a step. An error begins with the number of its line.
pub(crate) fn parse(text: &str, check: impl Fn(&Step) -> Result<(), String>) -> Result<Schedule, String> {
    let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    let lines = text.split(['\n', '\r']).map(|line| line.split('#').next().unwrap_or_default().trim());
    let (mut parser, mut last) = (Parser::default(), 1);
    for (number, line) in (1..).zip(lines).filter(|(_, line)| !line.is_empty()) {
        let read = parser.line(&line.to_ascii_lowercase().split_whitespace().collect::<Vec<_>>(), &check);
        read.map_err(|why| format!("line {number}, `{}`: {why}", truncate::start(line, QUOTED)))?;
        last = number;
    }
    if parser.has_ended {
        Ok(parser.schedule)
    } else {
        Err(format!("line {last}: it is cut off; the last line must be `end`"))
    }
}

#[derive(Default)]
struct Parser {
    schedule: Schedule,
    has_begun: bool,
    has_ended: bool,
}

impl Parser {
    fn line(&mut self, words: &[&str], check: impl Fn(&Step) -> Result<(), String>) -> Result<(), String> {
        match words {
            _ if self.has_ended => return Err("only comments may follow `end`".to_owned()),
            _ if !self.has_begun => match words.join(" ").strip_prefix(MAGIC).map(str::trim) {
                Some(VERSION) => self.has_begun = true,
                Some(_) => return Err(format!("this release of `peer` reads version {VERSION}")),
                None => return Err(format!("a schedule begins with `{MAGIC} {VERSION}`")),
            },
            ["end"] => self.has_ended = true,
            ["wait", words @ ..] => self.schedule.rest = limited(self.schedule.rest + time(&words.join(" "))?)?,
            _ => {
                let step = step(words, std::mem::take(&mut self.schedule.rest))?;
                check(&step)?;
                self.schedule.steps.push(step);
            }
        }
        Ok(())
    }
}

fn step(words: &[&str], wait: Duration) -> Result<Step, String> {
    let name = words.first().map(|name| name.replace('-', "_")).unwrap_or_default();
    let (action, rest) = match (&*name, words) {
        ("kill", [_, rest @ ..]) => (Action::Kill, rest),
        ("pause", [_, rest @ ..]) => (Action::Pause, rest),
        ("power_off", [_, rest @ ..]) => (Action::PowerOff, rest),
        ("isolate", [_, rest @ ..]) => (Action::Isolate, rest),
        ("partition", [_, rest @ ..]) => (Action::Partition, rest),
        ("mute", [_, rest @ ..]) => (Action::Mute, rest),
        ("delay_syncs", [_, delay, rest @ ..]) => (Action::DelaySyncs(time(delay)?), rest),
        ("delay", [_, delay, rest @ ..]) => (Action::Delay(time(delay)?), rest),
        ("loss", [_, lost, rest @ ..]) => (Action::Loss(share(lost)?), rest),
        _ => {
            let all = "wait, kill, pause, power_off, delay_syncs TIME, isolate, partition, mute, delay TIME, loss SHARE or end";
            return Err(format!("a line begins with {all}"));
        }
    };
    let at = rest.iter().position(|word| *word == "for").ok_or("a fault ends with its duration, such as `for 2s`")?;
    Ok(Step { wait, action, target: target(&rest[..at])?, lasting: time(&rest[at + 1..].join(" "))? })
}

fn target(words: &[&str]) -> Result<Target, String> {
    match words {
        ["all"] => Ok(Target::All),
        [name] if is_role(name) => Ok(Target::Role((*name).to_owned())),
        _ => {
            let ranks = words.iter().flat_map(|word| word.split(',')).filter(|rank| !rank.is_empty());
            let ranks: Option<Vec<usize>> = ranks.map(|rank| rank.parse().ok()).collect();
            let mut ranks = ranks
                .filter(|ranks| !ranks.is_empty())
                .ok_or("the target must be `all`, a role, or ranks such as `0,2`")?;
            ranks.sort_unstable();
            ranks.dedup();
            Ok(Target::Ranks(ranks))
        }
    }
}

fn time(text: &str) -> Result<Duration, String> {
    let time = humantime::parse_duration(&text.replace('µ', "u"));
    limited(time.map_err(|_| "a time is a number with a unit, such as `500ms` or `1.5s`")?)
}

fn limited(time: Duration) -> Result<Duration, String> {
    if time <= LONGEST { Ok(time) } else { Err("a time is at most 7 days".to_owned()) }
}

fn share(text: &str) -> Result<f64, String> {
    let (number, whole) = text.strip_suffix('%').map_or((text, 1.0), |percent| (percent, 100.0));
    let share = number.parse().ok().map(|number: f64| number / whole).filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "a share is between 0 and 1, such as `0.1` or `10%`".to_owned())
}

/// Every kind of line of version 1. Later releases must read it.
#[cfg(test)]
pub(crate) const PINNED: &str = "peer schedule 1\nwait 1.5s\nkill 0,2 for 2s\nwait 0ns\npause leader for 250ms\n\
    wait 1s\npower_off all for 1s\nwait 1s\ndelay_syncs 500µs 1 for 1s\nwait 1s\nisolate 1 for 1s\nwait 1s\n\
    partition 0,1 for 90s\nwait 1s\nmute 2 for 1s\nwait 1s\ndelay 50ms all for 1s\nwait 1s\nloss 0.1 0 for 1s\n\
    wait 3s\nend\n";

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        parse(text, |_| Ok(())).map(|schedule| schedule.to_string())
    }

    #[test]
    fn version_1_is_read_as_editors_save_it() {
        let typed = PINNED.replace("0,2", "2, 0").replace("0.1", "10%").replace("90s", "1 min 30 s").replace('_', "-");
        for text in [
            PINNED.to_owned(),
            typed.replace("wait 0ns\n", "").replace("wait 3s", "wait 1s\nwait 2s"),
            format!("\u{feff}{}", PINNED.replace('\n', "\r\n").trim_end()),
            format!("# found on CI\n{}", PINNED.replace(' ', "\u{a0}\t").replace('\n', " # why\r\r  ")),
            PINNED.to_ascii_uppercase(),
        ] {
            assert_eq!(read(&text).as_deref(), Ok(PINNED), "{text}");
        }
    }

    #[test]
    fn damage_is_refused_with_its_line() {
        for (old, new, error) in [
            ("schedule 1", "schedule 2", "line 1, `peer schedule 2`: this release"),
            ("peer schedule 1", "", "line 2, `wait 1.5s`: a schedule begins"),
            ("1.5s", "1,5s", "line 2, `wait 1,5s`: a time is a number"),
            ("1.5s", "15", "line 2, `wait 15`: a time is a number"),
            ("1.5s", "8days", "line 2, `wait 8days`: a time is at most"),
            ("kill", "kil", "line 3, `kil 0,2 for 2s`: a line begins"),
            ("0,2", "-1", "line 3, `kill -1 for 2s`: the target"),
            (" for 2s", "", "line 3, `kill 0,2`: a fault ends"),
            ("0.1", "10", "line 19, `loss 10 0 for 1s`: a share"),
            ("end\n", "", "line 20: it is cut off"),
            ("end\n", "end\nwait 1s", "line 22, `wait 1s`: only comments"),
        ] {
            let refused = read(&PINNED.replace(old, new)).unwrap_err();
            assert!(refused.starts_with(error), "{refused}");
        }
    }
}
