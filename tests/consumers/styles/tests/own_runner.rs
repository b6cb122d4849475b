//! Each scenario under a runner with its own `main`.

mod support;

use libtest_mimic::{Arguments, Trial};
use support::{Guard, LONG, scenario};

fn main() -> std::process::ExitCode {
    let trial = |name: &'static str| {
        let path = format!("{name}::own_runner");
        Trial::test(path.clone(), move || {
            Ok(
                peer::scenario(&path, LONG, || scenario(name, Guard::Kill, |it| it))
                    .into_result()?,
            )
        })
    };
    let names = [
        "healthy",
        "wrong",
        "segv",
        "panic",
        "deadlock",
        "deadlock_unix",
        "unnoticed",
    ];
    libtest_mimic::run(&Arguments::from_args(), names.map(trial).into()).exit_code()
}
