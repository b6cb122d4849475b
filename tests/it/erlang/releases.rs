//! Releases that `mix` and `rebar3` have built.

use std::fs;
use std::path::PathBuf;

use peer::erlang::{Erlang, Term};
use peer::prelude::*;
use support::installed::installed;
use support::says;

use crate::origin::CONNECTIONS;
use crate::sockets::listeners;

/// Writes a project, and runs `tool release` in it.
async fn build(tool: PathBuf, files: &[(&str, &str)]) -> peer::Result<PathBuf> {
    let folder = peer::priv_dir()?.join("project");
    for (name, text) in files {
        fs::create_dir_all(folder.join(name).parent().unwrap())?;
        fs::write(folder.join(name), text)?;
    }
    let options = StartOptions::new()
        .program((tool, ["release"]))
        .current_dir(&folder);
    let tool =
        peer::start_link(options.env([("HOME", folder.as_os_str()), ("MIX_ENV", "prod".as_ref())]))
            .await?;
    assert_eq!(tool.gone().await, Reason::Exited(0));
    Ok(folder)
}

async fn shop(options: &str) -> peer::Result<Erlang> {
    let project = format!(
        r#"defmodule Shop.MixProject do
          use Mix.Project
          def project, do: [app: :shop, version: "0.1.0", releases: [shop: [{options}]]]
          def application, do: [mod: {{Shop, []}}, extra_applications: [:logger]]
        end"#
    );
    let application = r#"defmodule Shop do
      def start(_, _) do
        if System.get_env("BROKEN"), do: raise("no tea today")
        Supervisor.start_link([], strategy: :one_for_one)
      end
    end"#;
    let runtime = "import Config\nconfig :shop, runtime: Enum.map(~w(RELEASE_NAME RELEASE_VSN TEA \
                   CUP), &System.fetch_env!/1)";
    let files = [
        ("mix.exs", &*project),
        ("lib/shop.ex", application),
        ("config/runtime.exs", runtime),
        (
            "rel/env.sh.eex",
            "export ERL_CRASH_DUMP=/dev/null TEA=green CUP=small ELIXIR_ERL_OPTIONS='+A 3'\n\
             echo sourced\n",
        ),
        (
            "rel/vm.args.eex",
            "# it's a comment\n+P 2048 +S 2:2\n-sname fixed -setcookie fixed\n\
            -env ERL_CRASH_DUMP /dev/null -kernel inet_dist_use_interface {127,0,0,9}\n\
            -shop motto '\"a #1 tea\"'\n-shop owner \\'Ann\\'\n",
        ),
    ];
    Ok(Erlang::new().release(
        build(installed("mix", "elixir"), &files)
            .await?
            .join("_build/prod/rel/shop"),
    ))
}

#[peer_test(timetrap = "3m", leaks = "report")]
async fn a_mix_release_boots_with_its_configuration_or_fails() -> peer::Result {
    let shop = shop("").await?;
    for connection in CONNECTIONS {
        let node =
            ct_peer!({ erlang: shop.clone(), connection: connection, env: [("CUP", "large")] })
                .await?;
        let flags = "[erlang:system_info(I) || I <- [process_limit, schedulers, thread_pool_size]]";
        assert_eq!(node.eval::<Vec<u32>>(flags).await?, [2048, 2, 3]);
        let env: Term = node
            .eval("lists:sort(application:get_all_env(shop))")
            .await?;
        assert_eq!(
            env.to_string(),
            r#"[{motto,"a #1 tea"},{owner,'Ann'},{runtime,[<<"shop">>,<<"0.1.0">>,<<"green">>,<<"large">>]}]"#
        );
        assert!(
            listeners(node.os_pid().unwrap())
                .iter()
                .all(|at| at.ip().to_string() == "127.0.0.1")
        );
        assert!(node.node().starts_with(node.name()));
        node.stop().await?;
        for erlang in [shop.clone(), shop.clone().elixir()] {
            let error =
                ct_peer!({ erlang: erlang, connection: connection, env: [("BROKEN", "1")] })
                    .await
                    .unwrap_err();
            assert!(
                error.is_boot_failed() && !error.to_string().contains("`elixir` did not"),
                "{error}"
            );
            says(error, &["application_start_failure,shop", "(crash dump: "]);
        }
    }
    let env = [("ELIXIR_ERL_OPTIONS", "+A 5")];
    let node = ct_peer!({
        erlang: shop.elixir().flags(["+S", "3:3", "-shop", "motto", "mine"]),
        env: env,
    })
    .await?;
    assert_eq!(node.eval::<u8>("System.schedulers()").await?, 3);
    assert_eq!(
        node.eval::<String>("Application.get_env(:shop, :motto)")
            .await?,
        "mine"
    );
    assert_eq!(
        node.eval::<u8>(":erlang.system_info(:thread_pool_size)")
            .await?,
        5
    );
    says(
        node.eval::<String>(":code.which(Enum)").await?,
        &["rel/shop/lib/elixir"],
    );
    Ok(())
}

#[peer_test(timetrap = "3m", leaks = "report")]
async fn a_mix_release_may_reboot_and_have_temporary_applications() -> peer::Result {
    let shop = shop(
        "reboot_system_after_config: true, include_erts: false, applications: [shop: :temporary]",
    )
    .await?;
    let node = ct_peer!({ erlang: shop.clone().distributed() }).await?;
    assert!(
        node.eval::<bool>("is_alive() andalso application:get_env(shop, runtime) =/= undefined")
            .await?
    );
    let error = ct_peer!({ erlang: shop.clone(), connection: Connection::Distribution })
        .await
        .unwrap_err();
    says(
        error,
        &["reboot_system_after_config", "remove `connection`"],
    );
    let error = ct_peer!({ erlang: shop, env: [("BROKEN", "1")] })
        .await
        .unwrap_err();
    says(
        error,
        &["the application `shop` of the release did not start"],
    );
    Ok(())
}

#[peer_test(timetrap = "3m", leaks = "report")]
async fn a_rebar3_release_fills_in_its_templates() -> peer::Result {
    for mode in ["dev", "minimal", "prod"] {
        let config =
            format!("{{relx, [{{release, {{{mode}, \"1\"}}, [bank]}}, {{mode, {mode}}}]}}.");
        let files = [
            ("rebar.config", &*config),
            (
                "src/bank.app.src",
                r#"{application, bank, [{description, "b"}, {vsn, "1"}, {applications, [kernel, stdlib]}]}."#,
            ),
            (
                "src/bank.erl",
                "-module(bank). -export([env/0]). env() -> \
                 lists:sort(application:get_all_env(bank)).",
            ),
            (
                "config/sys.config.src",
                "[{bank, [{rate, ${RATE}}, {fee, ${FEE:-2}}]}].\n",
            ),
            (
                "config/vm.args.src",
                "-name ${NODE}\n-heart\n-bank limit ${RATE}0\n",
            ),
        ];
        let release = build(installed("rebar3", "rebar3"), &files)
            .await?
            .join("_build/default/rel")
            .join(mode);
        let node =
            ct_peer!({ erlang: Erlang::new().release(release), env: [("RATE", "5")] }).await?;
        assert_eq!(
            node.apply::<Term, _>("bank", "env", ()).await?.to_string(),
            "[{fee,2},{limit,50},{rate,5}]"
        );
        node.stop().await?;
    }
    Ok(())
}
