//! Files with one named value on each line, such as `status`, `fdinfo`, `limits`, `meminfo` and
//! `vmstat`.

use super::run_state::RunState;

/// The text of a file in which each line has a name, a colon or a space, and a value.
#[derive(Clone, Debug, Default)]
pub struct ProcFields(pub String);

impl ProcFields {
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix([':', ' ']))
            .map(str::trim_ascii)
    }

    /// Parses the first word of a value. Returns `None` for a word such as `unlimited`.
    pub fn number_with_radix(&self, radix: u32, name: &str) -> Option<u64> {
        u64::from_str_radix(self.get(name)?.split_ascii_whitespace().next()?, radix).ok()
    }

    pub fn number(&self, name: &str) -> Option<u64> {
        self.number_with_radix(10, name)
    }

    /// Converts a size in `kB` to bytes.
    pub fn bytes(&self, name: &str) -> Option<u64> {
        self.number(name)?.checked_mul(1 << 10)
    }

    /// Returns a signal set of `status`, such as `SigBlk`. Signal 1 is the lowest bit.
    pub fn signals(&self, name: &str) -> u64 {
        self.number_with_radix(16, name).unwrap_or_default()
    }

    /// Returns the state of the thread of a `status` file.
    pub fn state(&self) -> Option<RunState> {
        self.get("State")?.bytes().next().map(RunState::from_letter)
    }

    /// Returns how often the thread of a `status` file has begun to wait.
    pub fn voluntary_switches(&self) -> Option<u64> {
        self.number("voluntary_ctxt_switches")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_name_at_the_start_of_a_line_matches() {
        let text = "Name:\tVmRSS: 1\nVmRSS:\t  2048 kB\noom_kills 1\noom_kill 2\n\
                    Max data size  unlimited  9  bytes\n";
        let fields = ProcFields(text.to_owned());
        assert_eq!(fields.bytes("VmRSS"), Some(2 << 20));
        assert_eq!(
            ["oom_kill", "Max data size", "Vm"].map(|name| fields.number(name)),
            [Some(2), None, None]
        );
    }
}
