//! Checks that the program still has every flag, setting, exit code, manifest key and WIT item of its releases.
//!
//! The lists in `tests/released/interface` may only grow. `STEAD_GOLDEN=make` appends what the program has gained.

use std::path::{Path, PathBuf};

use clap::{Arg, Command, CommandFactory as _};
use serde_json::Value;
use stead_config::Settings;
use stead_golden::check_superset;
use stead_terminal::ExitCode;

use crate::cli::Cli;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn list(name: &str) -> PathBuf {
    repository().join("tests/released/interface").join(name)
}

/// An argument's name in the lists: `--flag`, or `<1>` for the first positional argument.
fn argument_name(argument: &Arg) -> String {
    match (argument.get_long(), argument.get_short(), argument.get_index()) {
        (Some(long), ..) => format!("--{long}"),
        (None, Some(short), _) => format!("-{short}"),
        (None, None, index) => format!("<{}>", index.expect("a positional argument")),
    }
}

/// Calls `visit` with each command and its path, such as `stead cluster status`.
fn visit_commands(mut visit: impl FnMut(&str, &Command)) {
    let mut root = Cli::command();
    root.build();
    let mut pending = vec![("stead".to_owned(), &root)];
    while let Some((path, command)) = pending.pop() {
        visit(&path, command);
        let children = command.get_subcommands().filter(|child| child.get_name() != "help");
        let children: Vec<_> =
            children.map(|child| (format!("{path} {}", child.get_name()), child)).collect();
        pending.extend(children.into_iter().rev());
    }
}

/// Each way to write an argument. Aliases count as names, so a flag may be renamed if it keeps its name as an alias.
fn spellings(argument: &Arg) -> Vec<String> {
    let longs =
        argument.get_long().into_iter().chain(argument.get_all_aliases().unwrap_or_default());
    let shorts = argument.get_all_short_aliases().unwrap_or_default();
    let shorts = argument.get_short().into_iter().chain(shorts);
    let mut names: Vec<String> = longs.map(|long| format!("--{long}")).collect();
    names.extend(shorts.map(|short| format!("-{short}")));
    names.extend(argument.get_index().map(|index| format!("<{index}>")));

    let mut forms = Vec::new();
    let count = argument.get_num_args().expect("the command is built");
    if count.min_values() == 0 {
        forms.push(String::new());
    }
    if count.takes_values() {
        let values = argument.get_possible_values();
        forms.push(" VALUE".to_owned());
        let values = values.iter().flat_map(|value| value.get_name_and_aliases());
        forms.extend(values.map(|value| format!(" = {value}")));
    }
    if count.max_values() > 1 || matches!(argument.get_action(), clap::ArgAction::Append) {
        forms.push(" VALUE...".to_owned());
    }
    forms.extend(argument.get_value_delimiter().map(|comma| format!(" VALUE{comma}VALUE")));
    forms.extend(argument.get_env().map(|variable| format!(" from ${}", variable.display())));
    names.iter().flat_map(|name| forms.iter().map(move |form| format!("{name}{form}"))).collect()
}

#[test]
fn released_commands_and_flags_exist() {
    let mut lines = Vec::new();
    visit_commands(|path, command| {
        lines.push(path.to_owned());
        let parent = path.rsplit_once(' ').map_or(path, |(parent, _)| parent);
        lines.extend(command.get_all_aliases().map(|alias| format!("{parent} {alias}")));
        let arguments = command.get_arguments().flat_map(spellings);
        lines.extend(arguments.map(|spelling| format!("{path} {spelling}")));
    });
    check_superset(list("flags.txt"), &lines);
}

/// A script that leaves an argument out must keep working.
#[test]
fn released_commands_require_no_further_argument() {
    let flags = std::fs::read_to_string(list("flags.txt")).expect("the list");
    let required = std::fs::read_to_string(list("required.txt")).expect("the list");
    let mut lines = Vec::new();
    visit_commands(|path, command| {
        if flags.lines().any(|released| released == path) {
            let arguments = command.get_arguments().filter(|argument| argument.is_required_set());
            lines.extend(arguments.map(|argument| format!("{path} {}", argument_name(argument))));
        }
    });
    lines.retain(|line| !required.lines().any(|known| known == line));
    assert!(lines.is_empty(), "these arguments must be optional:\n{}", lines.join("\n"));
}

#[test]
fn released_settings_exist() {
    let mut lines = Vec::new();
    for setting in Settings::defaults().iter() {
        let (definition, name) = (setting.definition, setting.definition.name());
        let kind = format!("{name} is {:?} {}", definition.toml_type, definition.unit);
        lines.push(kind.trim_end().to_owned());
        let alias = definition.environment_alias.map(str::to_owned);
        let variables = [definition.environment()].into_iter().chain(alias);
        lines.extend(variables.map(|variable| format!("{name} from ${variable}")));
    }
    check_superset(list("settings.txt"), &lines);
}

#[test]
fn released_exit_codes_keep_their_meaning() {
    let codes = [
        ExitCode::Failed,
        ExitCode::Usage,
        ExitCode::Rejected,
        ExitCode::Unreachable,
        ExitCode::NotFound,
        ExitCode::Unavailable,
        ExitCode::OutcomeUnknown,
        ExitCode::GuestFailed,
        ExitCode::BuildFailed,
        ExitCode::Incompatible,
        ExitCode::Unauthorized,
    ];
    let lines = codes.map(|code| format!("{} {}", code as u8, code.name()));
    check_superset(list("exit-codes.txt"), &lines);
}

/// Whether `actual` has everything that `expected` has.
fn includes(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(actual), Value::Object(expected)) => expected
            .iter()
            .all(|(key, value)| actual.get(key).is_some_and(|actual| includes(actual, value))),
        (Value::Array(actual), Value::Array(expected)) => {
            actual.len() == expected.len()
                && actual.iter().zip(expected).all(|(actual, expected)| includes(actual, expected))
        }
        _ => actual == expected,
    }
}

#[test]
fn released_manifest_keys_are_read() {
    let text = std::fs::read_to_string(list("entity.toml")).expect("the manifest");
    let manifest: stead_model::Manifest = toml::from_str(&text).expect("every key is known");
    let read = serde_json::to_value(manifest).expect("a manifest is JSON");
    assert!(includes(&read, &toml::from_str(&text).expect("TOML")), "{read:#}");
}

/// Each function and type of a WIT file on one line, behind the items around it. A type is one item, because a further
/// field or case would change its layout.
fn wit_items(wit: &str) -> Vec<String> {
    let code = wit.lines().filter_map(|line| line.split("//").next());
    let code = code.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ");
    let (mut items, mut scopes, mut item) = (Vec::new(), Vec::new(), String::new());
    for part in code.split_inclusive(['{', '}', ';']) {
        item.push_str(part);
        let text = item.trim();
        let is_scope = ["interface ", "world ", "resource "].iter().any(|is| text.starts_with(is));
        if text == "}" {
            scopes.pop();
        } else if is_scope && text.ends_with('{') {
            scopes.push(text.replace(" {", ": "));
        } else if text.ends_with(';') || text.ends_with('}') && !text.starts_with("use ") {
            items.push(scopes.concat() + &text.replace(", }", " }"));
        } else {
            continue;
        }
        item.clear();
    }
    items
}

#[test]
fn released_wit_items_exist() {
    let wit = std::fs::read_to_string(repository().join("wit/entity.wit")).expect("the contract");
    check_superset(list("wit.txt"), &wit_items(&wit));
}
