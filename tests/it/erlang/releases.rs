//! Releases that `mix` and `rebar3` have built.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use peer::erlang::{Erlang, Term};
use peer::prelude::*;
use support::installed::installed;
use support::listening::listeners;
use support::says;

use super::CONNECTIONS;

/// Writes a project with these paths and texts, and runs `tool release` in it. Returns its folder.
async fn build_release(tool: PathBuf, files: &[(&str, &str)]) -> peer::Result<PathBuf> {
    let folder = peer::priv_dir()?.join("project");
    for (name, text) in files {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().unwrap())?;
        fs::write(path, text)?;
    }

    let options = StartOptions::new()
        .program((tool, ["release"]))
        .current_dir(&folder)
        .env([("HOME", folder.as_os_str()), ("MIX_ENV", "prod".as_ref())]);
    let build = peer::start_link(options).await?;
    assert_eq!(build.gone().await, Reason::Exited(0));
    Ok(folder)
}

/// Builds the Elixir application `shop`, which does not start if the variable `BROKEN` is set.
async fn build_shop(release_options: &str) -> peer::Result<Erlang> {
    let project = format!(
        r#"defmodule Shop.MixProject do
          use Mix.Project
          def project, do: [app: :shop, version: "0.1.0", releases: [shop: [{release_options}]]]
          def application, do: [mod: {{Shop, []}}, extra_applications: [:logger]]
        end"#
    );
    let application = r#"defmodule Shop do
      def start(_, _) do
        if System.get_env("BROKEN"), do: raise("no tea today")
        Supervisor.start_link([], strategy: :one_for_one)
      end
    end"#;
    let runtime = "import Config\n\
        config :shop, runtime: Enum.map(~w(RELEASE_NAME RELEASE_VSN TEA CUP), &System.fetch_env!/1)";
    let env_script = "export ERL_CRASH_DUMP=/dev/null TEA=green CUP=small ELIXIR_ERL_OPTIONS='+A 3'\n\
        echo sourced\n";
    let vm_args = r##"# it's a comment
+P 2048 +S 2:2
-sname fixed -setcookie fixed
-env ERL_CRASH_DUMP /dev/null -kernel inet_dist_use_interface {127,0,0,9}
-shop motto '"a #1 tea"'
-shop owner \'Ann\'
"##;
    let files = [
        ("mix.exs", &*project),
        ("lib/shop.ex", application),
        ("config/runtime.exs", runtime),
        ("rel/env.sh.eex", env_script),
        ("rel/vm.args.eex", vm_args),
    ];

    let folder = build_release(installed("mix", "elixir"), &files).await?;
    Ok(Erlang::new().release(folder.join("_build/prod/rel/shop")))
}

/// The node has the configuration of its release, except for the name and the address.
async fn check_configuration(shop: &Erlang, connection: Connection) -> peer::Result {
    let node =
        ct_peer!({ erlang: shop.clone(), connection: connection, env: [("CUP", "large")] }).await?;

    for (item, expected) in [
        ("process_limit", 2048),
        ("schedulers", 2),
        ("thread_pool_size", 3),
    ] {
        let value: u32 = node.eval(format!("erlang:system_info({item})")).await?;
        assert_eq!(value, expected, "{item}");
    }
    let env: Term = node
        .eval("lists:sort(application:get_all_env(shop))")
        .await?;
    assert_eq!(
        env.to_string(),
        r#"[{motto,"a #1 tea"},{owner,'Ann'},{runtime,[<<"shop">>,<<"0.1.0">>,<<"green">>,<<"large">>]}]"#
    );

    for address in listeners(node.os_pid().unwrap()) {
        assert_eq!(address.ip(), Ipv4Addr::LOCALHOST);
    }
    assert!(node.node().starts_with(node.name()));
    Ok(node.stop().await?)
}

async fn check_failed_application(shop: Erlang, connection: Connection) {
    let start = ct_peer!({ erlang: shop, connection: connection, env: [("BROKEN", "1")] });
    let error = start.await.unwrap_err();

    assert!(error.is_boot_failed(), "{error}");
    assert!(!error.to_string().contains("`elixir` did not"), "{error}");
    says(error, &["application_start_failure,shop", "(crash dump: "]);
}

/// The flags and variables of the test override those of the release.
async fn check_overrides(shop: Erlang) -> peer::Result {
    let node = ct_peer!({
        erlang: shop.elixir().flags(["+S", "3:3", "-shop", "motto", "mine"]),
        env: [("ELIXIR_ERL_OPTIONS", "+A 5")],
    })
    .await?;

    assert_eq!(node.eval::<u8>("System.schedulers()").await?, 3);
    let motto: String = node.eval("Application.get_env(:shop, :motto)").await?;
    assert_eq!(motto, "mine");
    let pool_size: u8 = node.eval(":erlang.system_info(:thread_pool_size)").await?;
    assert_eq!(pool_size, 5);

    // Elixir is still that of the release.
    let module_path: String = node.eval(":code.which(Enum)").await?;
    says(module_path, &["rel/shop/lib/elixir"]);
    Ok(())
}

#[peer_test(timetrap = "3m", leaks = "report")]
async fn a_mix_release_boots_with_its_configuration_or_fails() -> peer::Result {
    let shop = build_shop("").await?;
    for connection in CONNECTIONS {
        check_configuration(&shop, connection).await?;
        check_failed_application(shop.clone(), connection).await;
        check_failed_application(shop.clone().elixir(), connection).await;
    }
    check_overrides(shop).await
}

#[peer_test(timetrap = "3m", leaks = "report")]
async fn a_mix_release_may_reboot_and_have_temporary_applications() -> peer::Result {
    let shop = build_shop(
        "reboot_system_after_config: true, include_erts: false, applications: [shop: :temporary]",
    )
    .await?;

    let node = ct_peer!({ erlang: shop.clone().distributed() }).await?;
    assert!(node.eval::<bool>("is_alive()").await?);
    let is_configured = "application:get_env(shop, runtime) =/= undefined";
    assert!(node.eval::<bool>(is_configured).await?);

    let over_distribution =
        ct_peer!({ erlang: shop.clone(), connection: Connection::Distribution });
    says(
        over_distribution.await.unwrap_err(),
        &["reboot_system_after_config", "remove `connection`"],
    );

    let broken = ct_peer!({ erlang: shop, env: [("BROKEN", "1")] });
    says(
        broken.await.unwrap_err(),
        &["the application `shop` of the release did not start"],
    );
    Ok(())
}

#[peer_test(timetrap = "3m", leaks = "report")]
async fn a_rebar3_release_fills_in_its_templates() -> peer::Result {
    let application = r#"{application, bank,
        [{description, "b"}, {vsn, "1"}, {applications, [kernel, stdlib]}]}."#;
    let module = "-module(bank). -export([env/0]).
        env() -> lists:sort(application:get_all_env(bank)).";
    let sys_config = "[{bank, [{rate, ${RATE}}, {fee, ${FEE:-2}}]}].\n";
    let vm_args = "-name ${NODE}\n-heart\n-bank limit ${RATE}0\n";

    for mode in ["dev", "minimal", "prod"] {
        let config =
            format!(r#"{{relx, [{{release, {{{mode}, "1"}}, [bank]}}, {{mode, {mode}}}]}}."#);
        let files = [
            ("rebar.config", &*config),
            ("src/bank.app.src", application),
            ("src/bank.erl", module),
            ("config/sys.config.src", sys_config),
            ("config/vm.args.src", vm_args),
        ];
        let folder = build_release(installed("rebar3", "rebar3"), &files).await?;
        let bank = Erlang::new().release(folder.join("_build/default/rel").join(mode));

        let node = ct_peer!({ erlang: bank, env: [("RATE", "5")] }).await?;
        let env: Term = node.apply("bank", "env", ()).await?;
        assert_eq!(env.to_string(), "[{fee,2},{limit,50},{rate,5}]");
        node.stop().await?;
    }
    Ok(())
}
