//! The rules of this repository that clippy, rustfmt and cargo-deny cannot check. Each prints its
//! violations as `file:line: what; what to do`.

mod book;
mod ci;
mod code_blocks;
mod examples;
mod features;
mod imports;
mod map;
mod modules;
mod omissions;
mod operating_system;
mod package;
mod procfs;
mod servers;
mod source;
mod superseded;
mod variables;

#[test]
fn imports_follow_the_layers() {
    imports::upward().none();
}

#[test]
fn imports_form_no_cycle() {
    imports::cycles().none();
}

#[test]
fn the_servers_use_only_the_public_api() {
    servers::private_items().none();
}

#[test]
fn only_os_names_an_operating_system() {
    operating_system::named_outside_os().none();
}

#[test]
fn the_map_lists_what_a_back_end_provides() {
    operating_system::parts_missing_from_the_map().none();
}

#[test]
fn one_module_reads_proc() {
    procfs::paths_elsewhere().none();
}

#[test]
fn the_map_names_what_is_there() {
    map::missing().none();
}

#[test]
fn links_lead_somewhere() {
    book::broken_links().none();
}

#[test]
fn the_book_has_every_page() {
    book::forgotten_pages().none();
}

#[test]
fn the_code_of_the_pages_is_tested() {
    examples::untested_code_in_pages().none();
}

#[test]
fn the_tests_in_doc_tests_are_compiled() {
    examples::missing_test_harness().none();
}

#[test]
fn the_tests_of_the_readme_and_the_tutorial_run() {
    examples::tutorial_tests_that_never_run().none();
}

#[test]
fn the_readme_the_tutorial_and_the_examples_use_nothing_superseded() {
    superseded::items_in_teaching_texts().none();
}

#[test]
fn ci_runs_the_examples_that_cargo_leaves_out() {
    examples::targets_missing_from_ci().none();
}

#[test]
fn only_slow_tests_are_ignored() {
    omissions::unexplained_ignores().none();
}

#[test]
fn no_test_is_lost_for_lack_of_its_harness() {
    omissions::plain_tests_without_libtest().none();
}

#[test]
fn the_book_has_the_known_variables() {
    variables::differences().none();
}

#[test]
fn our_workflow_follows_the_book() {
    ci::departures_from_the_book().none();
}

#[test]
fn the_gitlab_job_uploads_bundles_and_report() {
    ci::gitlab_artifacts().none();
}

#[test]
fn versions_agree() {
    package::versions().none();
}

#[test]
fn the_crates_share_one_build_script() {
    package::differing_build_scripts().none();
}

#[test]
fn published_crates_have_their_metadata() {
    package::missing_metadata().none();
}

#[test]
fn dependencies_need_no_newer_rust() {
    package::rust_versions().none();
}

#[test]
fn dependencies_get_only_the_features_that_we_need() {
    features::unlisted().none();
}
