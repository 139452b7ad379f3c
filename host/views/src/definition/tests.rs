use stead_api::ViewParameter;

use super::*;
use crate::named_query::ParameterKind;

const TABLE: &str = "create table t (id text primary key, n integer);\n";
const HANDLER: &str = "-- on: a/b\ninsert into t values (@id, :n);\n";

fn parse(text: &str) -> Result<ViewDefinition, ViewError> {
    ViewDefinition::parse(&ViewRules::Second.mark(text)?)
}

#[track_caller]
fn check_error(text: &str, line: u64, expected: &str) {
    match parse(text) {
        Err(ViewError::Definition { line: found, reason }) => {
            assert!(reason.contains(expected), "{reason}");
            assert_eq!(found, line, "{reason}");
        }
        other => panic!("{text}\n{other:?}"),
    }
}

/// SQLite checks the time limit only between rows. One row with thousands of calls of `like` took minutes.
#[test]
fn hostile_handler_with_many_calls_is_refused() {
    // Each subquery doubles the expression in the compiled statement.
    let doubled = |expression: &str, times| {
        let innermost = format!("select {expression} as a from t");
        let select =
            (0..times).fold(innermost, |inner, _| format!("select a + a as a from ({inner})"));
        format!("{TABLE}-- on: a/b\ninsert into t (n) {select};")
    };
    for (expression, times, expected) in [
        ("n like '%1'", 5, "32 calls of `like`"),
        ("n glob '*1'", 5, "32 calls of `like`"),
        ("hex(n)", 9, "512 function calls"),
        ("n || n", 13, "instructions"),
    ] {
        check(&doubled(expression, times - 1)).expect("within the limit");
        check_error(&doubled(expression, times), 3, expected);
    }
}

/// A search can't be interrupted within a row, and only queries run in a process that can be killed.
#[test]
fn hostile_search_outside_a_query_is_refused() {
    let tables = format!("{TABLE}create virtual table f using fts5(text);\n");
    for search in ["f where f match 'a'", "f where text match 'a'", "f where f = 'a'", "f('a')"] {
        let select = format!("select rank from {search};\n");
        check_error(&format!("{tables}create table u as {select}{HANDLER}"), 3, "only queries");
        check_error(&format!("{tables}-- on: a/b\ninsert into t (n) {select}"), 4, "only queries");
        check(&format!("{tables}{HANDLER}-- query: q\n{select}")).expect("a query can search");
    }
    check(&format!("{tables}-- on: a/b\ndelete from f where rowid = :n;")).expect("no search");
}

/// A chain of 2,500 indexes, each with the previous one as its content, crashed all nodes at the first event.
#[test]
fn hostile_index_with_external_content_is_refused() {
    for before in ["", "create table f_content (id);"] {
        for option in ["content = t", "CONTENT='t'", "c = t"] {
            let index = format!("create virtual table f using fts5(id, {option});");
            check_error(&format!("{TABLE}{before}{index}\n{HANDLER}"), 2, "its own text");
        }
    }
}

#[test]
fn hostile_write_behind_an_index_is_refused() {
    let tables = "create virtual table f using fts5(text);";
    check_error(&format!("{tables}\n-- on: a/b\ndelete from f_data;"), 3, "may not be modified");
}

#[test]
fn hostile_arguments_of_quadratic_functions_are_refused() {
    let long = |length| format!("printf('%.*c', {length}, 'a')");
    for function in ["instr", "ltrim", "unhex", "json_patch"] {
        let call = format!("{function}({}, {} || 'b')", long(1_000_000), long(50_000));
        check_error(&format!("create table u as select {call};\n{TABLE}{HANDLER}"), 1, "too long");
    }
}

#[test]
fn limited_functions_have_their_usual_results() {
    let calls = "instr('äb', 'b'), replace('ab', 'a', 1), trim(null, 'a'), json_patch('{}', '[]')";
    let table = r#"create table u (a check (a is '[2,"1b",null,[]]'));"#;
    check(&format!("{table}insert into u values (json_array({calls}));\n{TABLE}{HANDLER}"))
        .expect("equal");
}

#[test]
fn definition_has_tables_handlers_and_queries() {
    let text = format!(
        "{TABLE}-- on: a/b, c/d\ndelete from t;\ninsert into t values (@id, :n);\n\
         -- query: all\nselect * from t;\n\
         -- query: some(least integer = 3, id text)\nselect * from t where n > :least and id = :id"
    );
    let definition = ViewDefinition::parse(&text).expect("valid");
    assert_eq!(definition.schema.len(), 1);
    for (entity_type, event) in [("a", "b"), ("c", "d")] {
        let handlers = &definition.handlers[&entity_type.parse().expect("a type")];
        assert_eq!(handlers[event].len(), 2);
    }
    let parameters = &definition.queries["some"].parameters;
    assert_eq!(parameters[0].default, Some(ViewParameter::Integer(3)));
    assert_eq!((parameters[1].kind, &parameters[1].default), (ParameterKind::Text, &None));
    assert_eq!(definition.queries["all"].parameters, []);
}

#[test]
fn errors_name_the_line() {
    check_error(TABLE, 1, "reads no events");
    check_error(&format!("{TABLE}-- on: a\nselect 1;"), 2, "TYPE/EVENT");
    check_error(&format!("{TABLE}{HANDLER}-- on: a/c"), 4, "no statement");
    check_error(&format!("{TABLE}-- on: a/b\ninsert into u values (1)"), 3, "no such table");
    check_error(&format!("{TABLE}-- on: a/b\nselect * from t"), 3, "insert, update or delete");
    check_error(&format!("{TABLE}-- on: a/b\ninsert into t values (@no, 1)"), 3, "@no");
    let query = |header: &str, sql: &str| format!("{TABLE}{HANDLER}-- query: {header}\n{sql}");
    check_error(&query("q", "select :a"), 5, "not declared");
    check_error(&query("q(a text)", "select 1"), 5, "doesn't use");
    check_error(&query("q(a number)", "select :a"), 4, "not a type");
    check_error(&query("q(a integer = x)", "select :a"), 4, "whole number");
    check_error(&query("q(a text = 'x')", "select :a"), 4, "without quotes");
    check_error(&format!("{TABLE}-- on a/b\n{HANDLER}"), 2, "colon");
    check_error(&format!("{TABLE}-- On: a\n{HANDLER}"), 2, "TYPE/EVENT");
    check_error(&format!("\n\nselect 1\n{HANDLER}"), 3, "no semicolon");
    check_error(&ViewRules::Second.mark(TABLE).expect("a file"), 1, "chooses the rules");
    check_error("insert into sqlite_schema values (@id)", 1, "");
    check_error(&format!("{TABLE}insert into t values (@id, 1);\n{HANDLER}"), 2, "parameters");
    check_error(&query("Q", "select 1"), 4, "can't name");
    check_error(&query("q", "select 1; select 2"), 5, "more than one statement");
    check_error(&query("q", "delete from t"), 5, "can only read");
    check_error(&query("q", "select a.id, b.id from t a, t b"), 5, "two columns");
}

#[test]
fn refusal_names_its_cause() {
    for (sql, cause) in [
        ("PRAGMA foreign_keys = on", "`pragma`"),
        ("begin", "transactions"),
        ("create trigger x after insert on t begin delete from t; end", "triggers"),
        ("create temp table x (a)", "temporary"),
        ("alter table t add column m", "alter or drop"),
        ("create virtual table x using rtree(a, b, c)", "fts5"),
        ("create table stead_x (a)", "`stead_`"),
    ] {
        check_error(&format!("{TABLE}{sql};\n{HANDLER}"), 2, cause);
    }
    check_error(&format!("{TABLE}{HANDLER}create index i on t (n);"), 4, "before the first");
}

/// `expected` has the number of statements for `a/b`, and a part of the only warning about a line.
#[track_caller]
fn check_reading(rules: ViewRules, text: &str, expected: (usize, &str)) {
    let definition = ViewDefinition::parse(&rules.mark(text).expect("a file")).expect("valid");
    let mut warnings = definition.warnings();
    warnings.retain(|warning| warning != FIRST_RULES_WARNING);
    assert_eq!(warnings.len(), usize::from(!expected.1.is_empty()), "{text}: {warnings:?}");
    assert!(warnings.concat().contains(expected.1), "{text}: {warnings:?}");
    assert_eq!(
        definition.handlers[&"a".parse::<EntityType>().expect("a type")]["b"].len(),
        expected.0,
        "{text}"
    );
}

#[test]
fn misplaced_header_works_or_gets_a_warning() {
    const IGNORED: &str = "line 4: this comment looks like a header";
    for (rest, first, second) in [
        ("/* on: a/c */\ndelete from t;", (2, IGNORED), (1, "is read as the header")),
        ("delete from t; -- on: a/c\ndelete from t;", (3, IGNORED), (2, "is read as the header")),
        ("delete from t; -- on: a/b", (2, IGNORED), (2, IGNORED)),
        ("delete from t /* on: a/c */;", (2, IGNORED), (2, IGNORED)),
        ("/* query: slow */ delete from t;", (2, IGNORED), (2, IGNORED)),
        ("-- on: a/b, a/b\ndelete from t;", (3, ""), (2, "")),
    ] {
        let text = format!("{TABLE}{HANDLER}{rest}");
        check_reading(ViewRules::First, &text, first);
        check_reading(ViewRules::Second, &text, second);
    }
}

#[test]
fn declaration_with_another_meaning_gets_a_warning() {
    for (sql, warning) in [
        ("create table u (a string);", "line 2: SQLite has no type `string`, so u.a"),
        ("create table u (a varchar(9), b decimal(9, 2), c datetime, d boolean, e);", ""),
        ("create table u (a serial primary key);", "line 2: SQLite doesn't number the rows in u.a"),
        ("create virtual table u using fts5(a);", ""),
        (
            "create table u (a default CURRENT_TIMESTAMP);",
            "line 2: `current_timestamp` has another",
        ),
        ("create table u (a references t);", "line 2: the foreign keys of u aren't checked"),
        (
            "create table u (a references t (n) on delete cascade); \n-- on: a/c\ndelete from t;",
            "no effect",
        ),
        ("select * from t;", "line 2: this statement has no effect"),
        ("-- query: q\nselect \"nn\" from t;", "line 3: a name in double quotes"),
        ("-- query: q\nselect \"n\", date('now') from t;", ""),
    ] {
        check_reading(ViewRules::Second, &format!("{TABLE}{sql}\n{HANDLER}"), (1, warning));
    }
}

#[test]
fn words_in_a_header_may_be_capitals() {
    let query = "-- QUERY: q(a TEXT = NULL, b Boolean = TRUE, c text = Ann)\nselect :a, :b, :c";
    let definition = parse(&format!("{TABLE}{HANDLER}{query}")).expect("valid");
    let defaults = definition.queries["q"].parameters.iter().map(|one| one.default.clone());
    let expected =
        [ViewParameter::Null, ViewParameter::Boolean(true), ViewParameter::Text("Ann".into())];
    assert_eq!(defaults.collect::<Vec<_>>(), expected.map(Some));
}

/// A view must reach nothing but its own tables.
#[test]
fn statements_outside_the_view_are_refused() {
    for sql in [
        "attach 'x' as x",
        "pragma journal_mode = delete",
        "create table stead_positions (a)",
        "create temp table x (a)",
        "create trigger x after insert on t begin delete from t; end",
        "begin",
        "vacuum into 'x'",
        "create virtual table x using fts3tokenize(simple)",
    ] {
        let text = format!("{TABLE}{sql};\n{HANDLER}");
        assert!(ViewDefinition::parse(&text).is_err(), "{sql}");
    }
    check_error(&format!("{TABLE}-- on: a/b\ndrop table t"), 3, "alter or drop");
    check_error(&format!("{TABLE}-- on: a/b\nvacuum"), 3, "insert, update or delete");
}

/// Such statements would occupy every node.
#[test]
fn tables_without_end_are_refused() {
    let numbers = "with recursive n(i) as (select 1 union all select i + 1 from n)";
    for select in
        ["select i from n", "select zeroblob(1000000) as b from n", "select max(i) from n"]
    {
        check_error(&format!("create table x as {numbers} {select};\n{TABLE}{HANDLER}"), 1, "");
    }
}
