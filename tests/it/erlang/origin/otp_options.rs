//! An option that means something else in OTP causes a warning, or is refused by name.

use peer::prelude::*;
use support::installed::installed;
use support::warnings::{assert_silent, warnings};
use support::{refused, run, says, under_main};

use super::options;

fn setup_warnings(output: &str) -> Vec<&str> {
    let mut found = warnings(output);
    found.retain(|warning| warning.contains("warning (setup)"));
    found
}

#[peer_test]
fn args_that_look_like_flags_warn() {
    installed("erl", "erlang-base");
    let output = run(&mut under_main!("passes_flags_as_args"))
        .passed()
        .text();

    let [first_start, changed_options] = setup_warnings(&output)[..] else {
        panic!("each set of options warns once:\n{output}");
    };
    says(first_start, &[r#"["+S", "-env", "-kernel"]"#]);
    says(first_start, &[".flags(..)", ".args_are_plain()"]);
    says(changed_options, &["-init_debug"]);
}

#[peer_test]
fn a_failed_test_shows_that_its_args_were_no_flags() {
    installed("erl", "erlang-base");
    let ran = run(&mut under_main!("fails_for_lack_of_a_flag")).failed();
    ran.says(&[".args_are_plain()"]);
}

#[peer_test]
fn host_and_longnames_warn_without_distribution() {
    installed("erl", "erlang-base");
    let mut subject = under_main!("names_nodes_that_are_not_distributed");
    let output = run(&mut subject).passed().text();

    let [with_host, with_long_name] = setup_warnings(&output)[..] else {
        panic!("each node warns once:\n{output}");
    };
    says(with_host, &["`host`", ".distributed()"]);
    says(with_long_name, &["`longnames`"]);
}

#[peer_test(weight = 4)]
fn options_that_have_their_effect_are_silent() {
    installed("erl", "erlang-base");
    let ran = run(&mut under_main!("means_what_it_says"));
    ran.says(&["1 passed"]);
    assert_silent(ran);
}

#[peer_test]
async fn an_erlang_node_cannot_keep_the_terminal() {
    let attached = options(Connection::Tcp(0)).detached(false);
    let error = refused(peer::start_link(attached)).await;
    assert!(error.is_bad_option(), "{error}");
    says(error, &["`detached`"]);
}
