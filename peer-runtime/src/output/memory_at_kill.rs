//! Describes a kill for lack of memory, for errors and crash dumps.

use crate::os::process_facts::{ExhaustedMemory, MemoryAtKill};

fn format_size(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

/// Returns the text that follows the signal in errors and reports.
pub(crate) fn explain(memory: &MemoryAtKill) -> String {
    let mut text = "memory ran out, so the kernel probably killed it".to_owned();
    if let Some(peak) = memory.peak {
        text += &format!("; it used up to {}", format_size(peak));
    }

    match memory.limit {
        Some(
            ExhaustedMemory::ControlGroup { limit, .. } | ExhaustedMemory::OuterGroup { limit },
        ) => {
            text += &format!("; the limit of its cgroup is {}", format_size(limit));
        }
        Some(ExhaustedMemory::Machine { total }) => {
            text += &format!("; the machine has {}", format_size(total));
        }
        None => {}
    }
    text
}

/// Returns the lines for the crash dump.
pub(crate) fn format_details(memory: &MemoryAtKill) -> String {
    let peak = match memory.peak {
        Some(peak) => format!("at most {}", format_size(peak)),
        None => "unknown".to_owned(),
    };
    let limit = match &memory.limit {
        Some(ExhaustedMemory::ControlGroup {
            limit,
            file,
            used_by_others,
        }) => format!(
            "{} in `{file}`; the rest of that cgroup used {}",
            format_size(*limit),
            format_size(*used_by_others)
        ),
        Some(ExhaustedMemory::OuterGroup { limit }) => {
            format!("{} in a cgroup above its container", format_size(*limit))
        }
        Some(ExhaustedMemory::Machine { total }) => format!(
            "the machine's {}; no cgroup that `peer` can read has reached its limit",
            format_size(*total)
        ),
        None => "unknown, because the kernel has counted no kill in the cgroup in which it started"
            .to_owned(),
    };
    format!("  memory:       {peak}\n  memory limit: {limit}\n")
}
