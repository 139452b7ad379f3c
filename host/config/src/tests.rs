use std::io::Write as _;

use super::*;

fn flag(name: &str, value: &str) -> Override {
    Override::from_set_flag(&format!("{name}={value}"))
}

fn file(text: &str) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().expect("a file");
    file.write_all(text.as_bytes()).expect("written");
    file
}

fn variable(name: &str, value: &str) -> (String, String) {
    (name.into(), value.into())
}

/// A setting's value and source, as `stead config` prints them.
fn printed(loaded: &LoadedConfig, name: &str) -> (String, String) {
    let setting = loaded.settings.iter().find(|s| s.definition.name() == name).expect("a setting");
    (setting.value.text.clone(), setting.source.to_string())
}

fn errors_from(sources: &ConfigSources) -> Vec<String> {
    load(sources).expect_err("the configuration is invalid").0
}

/// The errors of a configuration file, with its path replaced by `FILE`.
fn file_errors(text: &str) -> Vec<String> {
    let file = file(text);
    let sources = ConfigSources { file: Some(file.path().into()), ..ConfigSources::default() };
    let path = file.path().display().to_string();
    errors_from(&sources).iter().map(|error| error.replace(&path, "FILE")).collect()
}

#[test]
fn flags_override_variables_which_override_the_file() {
    let file = file(
        "[ingress]\nlisten = \"127.0.0.1:1\"\n\n[node]\ndata = \"f\"\nworker-threads = 3\n\n[log]\nfilter=\"warn\"\n",
    );
    let sources = ConfigSources {
        file: Some(file.path().into()),
        environment: vec![
            variable("STEAD_NODE_DATA", "e"),
            variable("STEAD_INGRESS_LISTEN", "127.0.0.1:2"),
        ],
        overrides: vec![flag("ingress.listen", "127.0.0.1:3")],
    };
    let loaded = load(&sources).expect("valid");
    let path = file.path().display();
    for (name, value, source) in [
        ("ingress.listen", "127.0.0.1:3", "--set ingress.listen=127.0.0.1:3".to_owned()),
        ("node.data", "e", "STEAD_NODE_DATA".to_owned()),
        ("node.worker-threads", "3", format!("{path}:6")),
        ("log.filter", "warn", format!("{path}:9")),
        ("node.partitions", "12", "default".to_owned()),
    ] {
        assert_eq!(printed(&loaded, name), (value.to_owned(), source), "{name}");
    }
    let config = NodeConfig::from_settings(&loaded.settings);
    assert_eq!(config.ingress.listen.port(), 3);
    assert_eq!(config.worker_threads(), 3);
}

#[test]
fn full_variable_name_overrides_its_alias() {
    let mut environment = vec![variable("STEAD_ADMIN", "http://a:1")];
    let loaded = load(&ConfigSources { environment: environment.clone(), ..Default::default() })
        .expect("valid");
    assert_eq!(printed(&loaded, "client.admin"), ("http://a:1".into(), "STEAD_ADMIN".into()));
    environment.push(variable("STEAD_CLIENT_ADMIN", "http://b:1"));
    let loaded = load(&ConfigSources { environment, ..Default::default() }).expect("valid");
    assert_eq!(
        printed(&loaded, "client.admin"),
        ("http://b:1".into(), "STEAD_CLIENT_ADMIN".into())
    );
}

#[test]
fn file_errors_name_the_line_and_suggest_a_fix() {
    for (text, error) in [
        (
            "[ingress]\nlistn = \"x\"\n",
            "FILE:2: unknown setting \"listn\" in [ingress]; did you mean listen?",
        ),
        ("\n[ingres]\n", "FILE:2: unknown section [ingres]; did you mean [ingress]?"),
        (
            "[node]\nstop_timeout = \"1s\"\n",
            "FILE:2: unknown setting \"stop_timeout\" in [node]; did you mean stop-timeout?",
        ),
        (
            "[node]\nsegment-size = \"1MiB\"\n",
            "FILE:2: unknown setting \"segment-size\" in [node]; did you mean journal.segment-size?",
        ),
        (
            "[node]\npartitions = 0\n",
            "FILE:2: node.partitions: 0 is out of range: expected 1 to 4096",
        ),
        (
            "[memory]\nrequest-heads-max = \"1B\"\n",
            "FILE:2: memory.request-heads-max: 1B is out of range: expected 0B or 1MiB to 4TiB",
        ),
        (
            "[node]\npartitions = \"8\"\n",
            "FILE:2: node.partitions: expected a number without quotes",
        ),
        (
            "[node]\nstop-timeout = 10\n",
            "FILE:2: node.stop-timeout: expected a duration in quotes, as in \"10s\"",
        ),
        (
            "[node]\nstop-timeout = \"10\"\n",
            "FILE:2: node.stop-timeout: 10 has no unit: expected a number and a unit, as in 10s or 250ms",
        ),
        ("node = 3\n", "FILE:1: node is a section: write [node]"),
        (
            "[ingress]\nlisten = \"127.0.0.1\"\n",
            "FILE:2: ingress.listen: invalid address \"127.0.0.1\": the port is missing",
        ),
        (
            "[requests]\nbody-size-max = \"1 parsec\"\n",
            "FILE:2: requests.body-size-max: unknown unit \"parsec\": expected B, KiB, MiB, GiB, TiB, kB, MB, GB or TB",
        ),
        (
            "[cluster]\nbootstrap = \"found\"\n",
            "FILE:2: cluster.bootstrap: invalid value \"found\": expected create or join",
        ),
        (
            "[log]\nformat = \"xml\"\n",
            "FILE:2: log.format: invalid value \"xml\": expected text or json",
        ),
    ] {
        assert_eq!(file_errors(text), [error], "{text:?}");
    }
}

#[test]
fn invalid_seed_is_refused_with_its_place() {
    let errors = file_errors("[cluster]\nseeds = \"stead-peers:8082, 10.0.0.1\"\n");
    let [error] = errors.as_slice() else { panic!("{errors:?}") };
    assert!(error.starts_with("FILE:2: cluster.seeds: ") && error.contains("10.0.0.1"), "{error}");
}

#[test]
fn all_errors_are_reported_together() {
    let errors = file_errors("[node]\npartitions = 0\nnope = 1\n[what]\n");
    assert_eq!(errors.len(), 3, "{errors:?}");
}

#[test]
fn toml_syntax_errors_name_the_line() {
    let errors = file_errors("[node]\ndata = \n");
    assert!(errors.iter().all(|error| error.starts_with("FILE:2: ")), "{errors:?}");
}

#[test]
fn missing_file_is_an_error_if_it_was_named() {
    let sources =
        ConfigSources { file: Some("/nonexistent/stead.toml".into()), ..Default::default() };
    let errors = errors_from(&sources);
    assert!(errors[0].starts_with("could not read /nonexistent/stead.toml: "), "{errors:?}");
}

#[test]
fn invalid_value_in_a_variable_names_the_variable() {
    let environment = vec![variable("STEAD_NODE_PARTITIONS", "many")];
    let errors = errors_from(&ConfigSources { environment, ..Default::default() });
    assert_eq!(errors, ["STEAD_NODE_PARTITIONS: invalid number \"many\": expected 0 to 65535"]);
}

#[test]
fn unknown_variables_warn_except_those_of_kubernetes() {
    let sources = ConfigSources {
        environment: vec![
            variable("STEAD_INGRESS_LISTN", "x"),
            variable("STEAD_INGRESS_PORT", "tcp://10.0.0.1:8080"),
            variable("STEAD_INGRESS_SERVICE_HOST", "10.0.0.1"),
            variable("STEAD_SERVICE_HOST", "10.0.0.1"),
        ],
        ..ConfigSources::default()
    };
    let loaded = load(&sources).expect("valid");
    assert_eq!(
        loaded.warnings,
        ["ignored unknown setting STEAD_INGRESS_LISTN; did you mean STEAD_INGRESS_LISTEN?"]
    );
}

#[test]
fn unknown_setting_in_a_flag_is_refused() {
    let sources =
        ConfigSources { overrides: vec![flag("ingress.listn", "x")], ..Default::default() };
    assert_eq!(
        errors_from(&sources),
        ["--set ingress.listn=x: unknown setting \"ingress.listn\"; did you mean listen?"]
    );
}

#[test]
fn example_file_uncommented_gives_the_defaults() {
    let uncomment =
        |line: &str| line.strip_prefix("# ").filter(|l| l.contains(" = ")).map(str::to_owned);
    let text: Vec<String> = example_file()
        .lines()
        .skip(3)
        .map(|line| uncomment(line).unwrap_or_else(|| line.to_owned()))
        .collect();
    let file = file(&text.join("\n"));
    let loaded = load(&ConfigSources { file: Some(file.path().into()), ..Default::default() })
        .expect("valid");
    for setting in loaded.settings.iter() {
        let name = setting.definition.name();
        assert!(matches!(setting.source, Source::File { .. }), "{name} is missing");
    }
    let defaults = NodeConfig::from_settings(&Settings::defaults());
    assert_eq!(NodeConfig::from_settings(&loaded.settings), defaults);
}
