//! CPU time, in ticks of the kernel.

/// Returns the time of this process, and that of its finished descendants.
pub fn read() -> [f64; 2] {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    // `utime`, `stime`, `cutime` and `cstime`, counted from the field after the name.
    let fields = stat
        .rsplit_once(')')
        .unwrap()
        .1
        .split_whitespace()
        .skip(11)
        .take(4);
    let times: Vec<f64> = fields.map(|it| it.parse().unwrap()).collect();
    [times[0] + times[1], times[2] + times[3]]
}
