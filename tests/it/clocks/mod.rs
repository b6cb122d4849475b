// Skipped time and the faults of wall clocks. `main.rs` includes this file in a group.
//
// CI also runs these tests as an ordinary user, from copies of the executables. So they and their
// subjects must not read files of the repository, nor need it as their working directory.
//
// `CLOCK_STARTS=1000` makes the tests `many_starts_*` start that many processes.

mod alarms;
mod dropped_runs;
mod escapes;
mod etcd;
mod faults;
mod healthy;
mod languages;
mod machine;
mod notes;
mod reports;
mod runtimes;
mod servers;
mod skips;
mod sleepers;
mod starts;
mod true_time;
mod wall_clock_waits;
mod work_in_progress;
