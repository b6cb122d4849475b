//! The program that the differential suite runs. Its arguments select what it does, and it prints
//! what it has observed.
#![allow(
    unsafe_code,
    clippy::undocumented_unsafe_blocks,
    reason = "it calls the C library as a server does"
)]
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::disallowed_methods,
    reason = "a test program"
)]

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod faults;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod processes;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod waits;

fn main() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    for step in std::env::args().skip(1) {
        match step.split(' ').collect::<Vec<_>>()[..] {
            ["wait", call, noise] => waits::wait(call, noise),
            ["transfer", call] => waits::transfer(call),
            ["handle", how, ref flags @ ..] => faults::handle(how, flags),
            ["fault", "alike"] => faults::fault_alike(),
            ["fault", count] => faults::fault(count.parse().unwrap()),
            ["abort"] => std::process::abort(), // abort
            ["block"] => faults::block_signals(),
            ["idle", how] => faults::idle(how),
            ["child", how, end] => processes::child(how, end),
            ["threads", count] => processes::threads(count.parse().unwrap()),
            ["signals", count] => processes::signals(count.parse().unwrap()),
            ["timer"] => processes::timer(),
            ["input"] => {
                println!("ready");
                std::io::stdin().read_line(&mut String::new()).unwrap();
            }
            _ => panic!("unknown step {step}"),
        }
    }
    println!("done");
}
