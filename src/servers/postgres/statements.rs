//! The longer scripts that manage databases. The names of databases never need quotes.

pub(super) fn quote_identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// This form means the same with any value of `standard_conforming_strings`.
pub(super) fn quote_literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', r"\\").replace('\'', "''"))
}

/// Gives a copy the settings and the rights of its template, which `CREATE DATABASE` leaves out.
pub(super) fn copy_settings(name: &str, template: &str) -> String {
    // `TO` would quote a whole list as one element. `set_config` applies its value, so it suits
    // only those lists.
    format!(
        r"SELECT format(
            CASE WHEN pair ~ '^(search_path|temp_tablespaces|[a-z]+_preload_libraries)='
                THEN 'SELECT set_config(%1$L, %2$L, true); ALTER %3$s DATABASE {name} SET %1$I FROM CURRENT'
                ELSE 'ALTER %3$s DATABASE {name} SET %1$I TO %2$L' END,
            split_part(pair, '=', 1), substr(pair, strpos(pair, '=') + 1),
            CASE WHEN setrole <> 0 THEN format('ROLE %s IN', setrole::regrole) END)
        FROM pg_db_role_setting, unnest(setconfig) pair
        WHERE setdatabase = (SELECT oid FROM pg_database WHERE datname = '{template}') \gexec
        SELECT 'REVOKE ALL ON DATABASE {name} FROM PUBLIC, ' || datdba::regrole, (
            SELECT string_agg(format('GRANT %s ON DATABASE {name} TO %s %s', privilege_type,
                CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
                CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END), ';')
            FROM aclexplode(datacl) WHERE cardinality(datacl) > 0)
        FROM pg_database WHERE datname = '{template}' AND datacl IS NOT NULL \gexec"
    )
}

/// Forbids and ends the connections to a database, if it exists. `DROP DATABASE .. (FORCE)` needs
/// version 13, and waits in steps of 100 ms.
pub(super) fn forbid_connections(name: &str) -> String {
    format!(
        "DO $$ BEGIN
            ALTER DATABASE {name} ALLOW_CONNECTIONS false;
        EXCEPTION WHEN invalid_catalog_name THEN END $$;
        DO $$ DECLARE backend int; is_done bool; BEGIN FOR round IN 1..5000 LOOP
            is_done := true;
            FOR backend IN SELECT pid FROM pg_stat_get_activity(NULL)
                WHERE datid = (SELECT oid FROM pg_database WHERE datname = '{name}') AND usesysid IS NOT NULL
            LOOP BEGIN
                PERFORM pg_terminate_backend(backend);
                is_done := false;
            EXCEPTION WHEN insufficient_privilege THEN END; END LOOP;
            EXIT WHEN is_done;
            PERFORM pg_sleep(0.002), pg_stat_clear_snapshot();
        END LOOP; END $$;"
    )
}
