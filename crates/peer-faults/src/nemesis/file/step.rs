//! Parses a fault line of a schedule file. Such a line has up to four parts:
//!
//! ```text
//! action       target   duration   clause
//! delay 50ms   0,2      for 2s     where leader is 2
//! kill         it       for 1s     when "Won election" after 30ms
//! ```
//!
//! Keywords are compared in lower case. Patterns, texts and the names of custom faults keep their
//! case, so the functions that parse them also get the original words.

use std::time::Duration;

use peer_disk::SyncMoment;
use peer_report::facts::clock_fault::ClockFault;

use super::error::LineError;
use super::values::{
    parse_duration, take_duration, take_rate, take_seed, take_share, take_unlimited_duration,
};
use crate::nemesis::invalid_fault::InvalidFault;
use crate::nemesis::schedule::{
    Action, DamageKind, Event, RoleHolder, Step, Target, Trigger, is_role_name,
};
use crate::nemesis::words::{self, Word};

/// Parses a fault line without its `start`. The step begins at `at`.
///
/// ```text
/// delay   50ms 0,2    for 2s     when Won
/// name    arguments   duration   clause, which is optional and begins with `when` or `where`
/// ```
pub(super) fn parse_step(line: &[Word], at: Duration) -> Result<Step, LineError> {
    let keywords = words::keywords(line);
    let duration_start = keywords
        .iter()
        .position(|word| *word == "for")
        .unwrap_or(keywords.len());
    let clause_start = (duration_start..keywords.len())
        .find(|&index| begins_clause(keywords[index]))
        .unwrap_or(keywords.len());
    let duration_part = &keywords[duration_start..clause_start];
    reject_method_names(duration_part)?;

    let name = keywords.first().copied().unwrap_or_default();
    // The action takes its own arguments from the front. The remaining words are the target.
    let mut arguments = keywords.get(1..duration_start).unwrap_or_default();
    let action = take_action(name, &mut arguments, line)?;
    let target_words = arguments;

    let ["for", duration_words @ ..] = duration_part else {
        return Err(LineError::Rule(
            "a fault line must end with its duration, such as `for 2s`",
        ));
    };
    let target = parse_target(target_words, &action)?;
    let mut step = Step {
        at,
        action,
        target,
        lasting: parse_duration(duration_words)?,
        trigger: None,
        holders: Vec::new(),
    };

    match &keywords[clause_start..] {
        [] => {}
        ["when", ..] => {
            step.trigger = Some(parse_trigger(&line[clause_start + 1..])?);
            // Without a trigger, `it` is the name of a role.
            if target_words == ["it"] {
                step.target = Target::Source;
            }
        }
        [_where, holder_words @ ..] => {
            if !matches!(step.target, Target::Ranks(_)) {
                return Err(LineError::Rule(
                    "`where` needs ranks as the target, as in `kill 2 for 1s where leader is 2`",
                ));
            }
            step.holders = parse_holders(holder_words)?;
        }
    }
    Ok(step)
}

fn begins_clause(keyword: &str) -> bool {
    matches!(keyword, "when" | "where")
}

/// Gives a helpful error to a user who has written a trigger as the method of `Fault` is named.
fn reject_method_names(keywords: &[&str]) -> Result<(), LineError> {
    for keyword in keywords {
        if let "when_synced" | "when_syncing" = keyword.replace('-', "_").as_str() {
            return Err(LineError::Rule(
                "write `when synced` or `when syncing` as two words",
            ));
        }
    }
    Ok(())
}

/// Parses the action with this name, and removes its arguments from the start of `arguments`.
/// `line` has the original words, beginning with the name.
fn take_action(name: &str, arguments: &mut &[&str], line: &[Word]) -> Result<Action, LineError> {
    let action = match name.replace('-', "_").as_str() {
        "kill" => Action::Kill,
        "pause" => Action::Pause,
        "slow" => Action::Slow(take_share(arguments)?),
        "power_off" => Action::PowerOff,
        "torn_power_off" => Action::TornPowerOff(take_seed(arguments, "the target")?),
        "isolate" => Action::Isolate,
        "partition" => Action::Partition,
        "mute" => Action::Mute,
        "ring" => Action::Ring,
        "delay_syncs" => Action::DelaySyncs(take_duration(arguments)?),
        "delay" => Action::Delay(take_duration(arguments)?),
        "loss" => Action::Loss(take_share(arguments)?),
        "skip_clock" => clock_action(ClockFault::Skip(take_unlimited_duration(arguments)?))?,
        "advance_clock" => clock_action(ClockFault::Advance(take_unlimited_duration(arguments)?))?,
        "set_back_clock" => clock_action(ClockFault::SetBack(take_unlimited_duration(arguments)?))?,
        "drift_clock" => clock_action(ClockFault::Drift(take_rate(arguments)?))?,
        "strobe_clock" => clock_action(take_strobe(arguments)?)?,
        "flip_bit" => take_damage(DamageKind::FlipBit, arguments, line)?,
        "truncate" => take_damage(DamageKind::Truncate, arguments, line)?,
        "custom" => take_custom(arguments, line)?,
        _ => {
            let rule = "a line must begin with wait, kill, pause, slow SHARE, power_off, \
                        torn_power_off SEED, delay_syncs TIME, isolate, partition, mute, ring, \
                        delay TIME, loss SHARE, flip_bit SEED PATTERN, truncate SEED PATTERN, \
                        advance_clock TIME, set_back_clock TIME, drift_clock RATE, strobe_clock \
                        TIME every TIME, skip_clock TIME, custom NAME, repeat, allow_idle_faults, \
                        client_patience, client_pace, client_retries, client_returns, start or end";
            return Err(LineError::Rule(rule));
        }
    };
    Ok(action)
}

/// Returns the action for a clock fault whose values are within their limits.
fn clock_action(fault: ClockFault) -> Result<Action, InvalidFault> {
    fault.check().map_err(InvalidFault::Clock)?;
    Ok(Action::Clock(fault))
}

/// Takes the arguments of `strobe_clock JUMP every PERIOD`.
fn take_strobe(arguments: &mut &[&str]) -> Result<ClockFault, LineError> {
    let by = take_unlimited_duration(arguments)?;

    let rule = "`every` and a period must follow the jump, as in `strobe_clock 2s every 10ms`";
    *arguments = arguments
        .strip_prefix(&["every"])
        .ok_or(LineError::Rule(rule))?;

    let period = take_unlimited_duration(arguments)?;
    Ok(ClockFault::Strobe { by, period })
}

/// Takes the arguments of `flip_bit SEED PATTERN` or `truncate SEED PATTERN`.
fn take_damage(
    harm: DamageKind,
    arguments: &mut &[&str],
    line: &[Word],
) -> Result<Action, LineError> {
    let seed = take_seed(arguments, "the pattern")?;
    arguments.split_off_first().ok_or(LineError::Rule(
        "a pattern such as `\"*.log\"` must follow the seed",
    ))?;
    Ok(Action::Damage {
        harm,
        seed,
        pattern: line[2].text.clone(),
    })
}

/// Takes the argument of `custom NAME`.
fn take_custom(arguments: &mut &[&str], line: &[Word]) -> Result<Action, LineError> {
    arguments.split_off_first().ok_or(LineError::Rule(
        "the name of the fault must follow `custom`",
    ))?;
    Ok(Action::Custom(line[1].text.clone()))
}

fn parse_target(words: &[&str], action: &Action) -> Result<Target, LineError> {
    if *action == Action::Partition && looks_like_two_sides(words) {
        let rule = "the target must be one list of ranks, such as `0,2`; the other nodes are the \
                    other side";
        return Err(LineError::bad_value(rule, &words.join(" ")));
    }
    // A single `when` or `where` is the name of a role.
    if words.len() > 1 && words.iter().any(|word| begins_clause(word)) {
        return Err(LineError::Rule(
            "the duration must come first, as in `kill it for 1s when \"ready\"`",
        ));
    }

    match words {
        ["all"] => Ok(Target::All),
        ["same", "node" | "nodes"] => Ok(Target::Same),
        [name] if is_role_name(name) => Ok(Target::Role((*name).to_owned())),
        _ => {
            let mut ranks = parse_ranks(words)?;
            // The order of the ranks matters only in a ring.
            if *action != Action::Ring {
                ranks.sort_unstable();
                ranks.dedup();
            }
            Ok(Target::Ranks(ranks))
        }
    }
}

/// Whether some ranks are separated by a comma, and others only by a space. `0 1,2` looks like the
/// two sides of a partition, but would be read as one side.
fn looks_like_two_sides(words: &[&str]) -> bool {
    let has_comma = words.iter().any(|word| word.contains(','));
    let has_plain_space = words
        .windows(2)
        .any(|pair| !pair[0].ends_with(',') && !pair[1].starts_with(','));
    has_comma && has_plain_space
}

/// Parses one or more ranks, which commas or spaces separate.
fn parse_ranks(words: &[&str]) -> Result<Vec<usize>, LineError> {
    let ranks: Result<Vec<usize>, _> = words
        .iter()
        .flat_map(|word| word.split(','))
        .filter(|rank| !rank.is_empty())
        .map(str::parse)
        .collect();

    match ranks {
        Ok(ranks) if !ranks.is_empty() => Ok(ranks),
        _ => {
            let rule = "the target must be `all`, a role, or ranks such as `0,2`";
            Err(LineError::bad_value(rule, &words.join(" ")))
        }
    }
}

/// Parses the words after `when`.
fn parse_trigger(clause: &[Word]) -> Result<Trigger, LineError> {
    let keywords = words::keywords(clause);
    let (event, after_event) = match &keywords[..] {
        [] => {
            return Err(LineError::Rule(
                "the text of a log line must follow `when`, as in `when \"became leader\"`",
            ));
        }
        ["synced"] => {
            return Err(LineError::Rule(
                "a pattern such as `\"wal/*\"` must follow `synced`",
            ));
        }
        ["synced", _pattern, rest @ ..] => {
            (Event::Sync(SyncMoment::After, clause[1].text.clone()), rest)
        }
        // Without a pattern, `syncing` is the text of a log line, as it is in version 4.
        ["syncing", pattern, rest @ ..] if *pattern != "after" => (
            Event::Sync(SyncMoment::Before, clause[1].text.clone()),
            rest,
        ),
        [_text, rest @ ..] => (Event::Line(clause[0].text.clone()), rest),
    };

    let delay = match after_event {
        [] => Duration::ZERO,
        ["after", delay @ ..] => parse_duration(delay)?,
        _ if matches!(keywords[0], "sync" | "syncs" | "fsync") => {
            return Err(LineError::Rule(
                "write `when syncing` or `when synced` before a pattern",
            ));
        }
        _ => {
            let rule = "put a text of several words in quotes; only a delay such as `after 30ms` \
                        may follow it";
            return Err(LineError::bad_value(rule, &after_event.join(" ")));
        }
    };
    Ok(Trigger { event, delay })
}

/// Parses the words after `where`, such as `leader is 2 and spare is 0`.
fn parse_holders(words: &[&str]) -> Result<Vec<RoleHolder>, LineError> {
    let malformed = || {
        let rule = "roles and ranks must follow `where`, as in `leader is 2 and spare is 0`";
        LineError::bad_value(rule, &words.join(" "))
    };

    let mut holders = Vec::new();
    let mut remaining = words;
    loop {
        let [role, "is", rank, rest @ ..] = remaining else {
            return Err(malformed());
        };
        if !is_role_name(role) {
            return Err(malformed());
        }
        holders.push(RoleHolder {
            role: (*role).to_owned(),
            rank: rank.parse().map_err(|_| malformed())?,
        });

        match rest {
            [] => return Ok(holders),
            ["and", next @ ..] => remaining = next,
            _ => return Err(malformed()),
        }
    }
}
