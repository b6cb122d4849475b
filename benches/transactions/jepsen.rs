//! Reads a list-append history in the formats of Jepsen and elle-cli.

use std::collections::HashMap;
use std::fs;
use std::path::Path;

use clojure_reader::edn::{self, Edn};
use peer::Result;
use peer::history::{History, Lists, Step};
use serde_json::Value;

/// Records the events of the file in their order. A transaction without `ok` or `fail` is unknown.
pub(crate) fn load(path: &Path) -> Result<History<Lists>> {
    let text = fs::read_to_string(path)?;
    let events = match path
        .extension()
        .is_some_and(|extension| extension == "json")
    {
        true => serde_json::from_str(&text)?,
        false => {
            to_json(&edn::read_string(&format!("[{text}\n]")).map_err(|error| error.to_string())?)
        }
    };
    let (history, mut open) = (History::<Lists>::new(), HashMap::new());
    for event in items(&events) {
        // The other events are those of the nemesis.
        let Some(process) = event["process"].as_u64() else {
            continue;
        };
        let steps = items(&event["value"]);
        match (event["type"].as_str(), open.remove(&process)) {
            (Some("invoke"), _) => {
                let steps = steps.iter().map(step).collect::<Result<_>>()?;
                open.insert(process, history.client(process as usize).invoke("", steps));
            }
            (Some("ok"), Some(invocation)) => {
                let lists = steps
                    .iter()
                    .filter(|step| step[0] == "r")
                    .map(|read| items(&read[2]));
                invocation.ok(lists
                    .map(|list| list.iter().map(number).collect())
                    .collect::<Result<_>>()?);
            }
            (Some("fail"), Some(invocation)) => invocation.fail("aborted"),
            (Some("info"), _) => {}
            _ => return Err(format!("unexpected event {event}").into()),
        }
    }
    Ok(history)
}

fn step(step: &Value) -> Result<Step> {
    match step[0].as_str() {
        Some("r") => Ok(Step::Read(step[1].to_string())),
        Some("append") => Ok(Step::Append(step[1].to_string(), number(&step[2])?)),
        _ => Err(format!("unexpected step {step}").into()),
    }
}

fn number(value: &Value) -> Result<u64> {
    Ok(value
        .as_u64()
        .ok_or_else(|| format!("{value} is not a number"))?)
}

/// Returns the items of a list. `nil` is an empty list.
fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn to_json(value: &Edn<'_>) -> Value {
    match value {
        Edn::Vector(items) | Edn::List(items) => items.iter().map(to_json).collect(),
        Edn::Map(fields) => {
            let name = |key| to_json(key).as_str().unwrap_or_default().to_owned();
            fields
                .iter()
                .map(|(key, value)| (name(key), to_json(value)))
                .collect()
        }
        Edn::Key(text) | Edn::Symbol(text) | Edn::Str(text) => text.to_string().into(),
        Edn::Int(number) => (*number).into(),
        _ => Value::Null,
    }
}
