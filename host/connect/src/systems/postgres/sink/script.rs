//! The SQL file of a sink: statements that create tables, and statements for events.

use super::sql_text::{Token, next_token};
use crate::event::Event;

/// The first words of statements for events. Others could end the transaction that has the cursor.
const EVENT_VERBS: [&str; 7] = ["insert", "update", "delete", "merge", "with", "select", "call"];
/// The first words of statements before the first header.
const SETUP_VERBS: [&str; 5] = ["create", "alter", "comment", "grant", "insert"];

/// A parsed file.
#[derive(Debug, Default)]
pub struct Script {
    /// The statements before the first header. They run once, at the connector's first start.
    pub setup: Vec<Statement>,
    /// The statements for events, in the order of the file.
    pub sections: Vec<Section>,
}

/// A header with its statements.
#[derive(Debug)]
pub struct Section {
    /// The types and names of the events.
    pub events: Vec<(String, String)>,
    pub statements: Vec<Statement>,
}

/// Whether a header lists the event.
pub fn lists(header: &[(String, String)], event: &Event) -> bool {
    let entity_type = event.address.entity_type.as_str();
    header.iter().any(|(of, name)| of == entity_type && *name == event.name)
}

/// A statement, with `$1`, `$2`, … in place of its parameters.
#[derive(Debug, Default)]
pub struct Statement {
    /// The line of its first word.
    pub line: usize,
    /// The first word, in lower case.
    pub verb: String,
    pub sql: String,
    /// One for each occurrence, so that the server infers each type by itself.
    pub parameters: Vec<Parameter>,
}

/// The source of a parameter's value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Parameter {
    Field(String),
    Entity,
    Id,
    Event,
    Data,
    Sequence,
    Time,
}

/// Why a file is refused.
#[derive(Debug, thiserror::Error)]
#[error("line {line} of the SQL: {reason}")]
pub struct ScriptError {
    line: usize,
    reason: String,
}

impl Script {
    /// Parses a file.
    pub fn parse(text: &str) -> Result<Self, ScriptError> {
        let mut parser = Parser { line: 1, ..Parser::default() };
        match parser.read(text.trim_start_matches('\u{feff}')) {
            Ok(()) => Ok(parser.script),
            Err(reason) => Err(ScriptError { line: parser.line, reason }),
        }
    }

    /// The events of all headers, as `TYPE/NAME`.
    pub fn event_names(&self) -> Vec<String> {
        let events = self.sections.iter().flat_map(|section| &section.events);
        events.map(|(of, name)| format!("{of}/{name}")).collect()
    }
}

#[derive(Default)]
struct Parser {
    script: Script,
    statement: Statement,
    line: usize,
}

impl Parser {
    fn read(&mut self, mut rest: &str) -> Result<(), String> {
        while !rest.is_empty() {
            let previous = self.statement.sql.chars().next_back().unwrap_or(' ');
            let (token, length) = next_token(rest, previous)?;
            self.accept(token, previous)?;
            let (read, unread) = rest.split_at(length);
            self.line += read.matches('\n').count();
            rest = unread;
        }
        self.end_statement()?;
        match self.script.sections.is_empty() {
            true => Err("there is no header such as `-- on: TYPE/EVENT`".into()),
            false => self.end_section(),
        }
    }

    fn accept(&mut self, token: Token<'_>, previous: char) -> Result<(), String> {
        match token {
            Token::Verbatim(text) => self.append(text),
            Token::Semicolon => self.end_statement()?,
            Token::Comment(text) => match header(text)? {
                Some(events) => self.begin_section(events)?,
                None => self.append(" "),
            },
            Token::Field(name) => {
                self.append_parameter(Parameter::Field(name.replace("\"\"", "\"")))
            }
            Token::Attribute(name) => match (attribute(name), previous) {
                (Some(_), '<') => {
                    return Err(format!(
                        "`<@{name}` is ambiguous: write `< @{name}` or `<@ {name}`"
                    ));
                }
                (Some(parameter), _) => self.append_parameter(parameter),
                // The operators `<@` and `^@`.
                (None, '<' | '^') => self.append(&format!("@{name}")),
                (None, _) => {
                    return Err(format!(
                        "@{name} is unknown: use :FIELD for a field of the event, or @entity, @id, \
                         @event, @data, @sequence or @time"
                    ));
                }
            },
        }
        Ok(())
    }

    fn append(&mut self, text: &str) {
        if self.statement.sql.is_empty() {
            if text.trim().is_empty() {
                return;
            }
            (self.statement.line, self.statement.verb) = (self.line, text.to_lowercase());
        }
        self.statement.sql.push_str(text);
    }

    fn append_parameter(&mut self, parameter: Parameter) {
        let number = self.statement.parameters.len() + 1;
        self.append(&match parameter {
            Parameter::Data => format!("(${number}::jsonb)"),
            Parameter::Sequence | Parameter::Time => format!("(${number}::bigint)"),
            Parameter::Field(_) | Parameter::Entity | Parameter::Id | Parameter::Event => {
                format!("(${number})")
            }
        });
        self.statement.parameters.push(parameter);
    }

    fn end_statement(&mut self) -> Result<(), String> {
        let statement = std::mem::take(&mut self.statement);
        let (statements, verbs, place) = match self.script.sections.last_mut() {
            _ if statement.sql.is_empty() => return Ok(()),
            Some(section) => (&mut section.statements, EVENT_VERBS.as_slice(), "for events"),
            None if statement.parameters.is_empty() => {
                (&mut self.script.setup, SETUP_VERBS.as_slice(), "before the first header")
            }
            None => {
                return Err("a statement with parameters needs `-- on: TYPE/EVENT` above it".into());
            }
        };
        if !verbs.contains(&statement.verb.as_str()) {
            return Err(format!(
                "a statement {place} must begin with one of: {}",
                verbs.join(", ")
            ));
        }
        statements.push(statement);
        Ok(())
    }

    fn begin_section(&mut self, events: Vec<(String, String)>) -> Result<(), String> {
        if !self.statement.sql.is_empty() {
            return Err("the statement before this header has no semicolon".into());
        }
        self.end_section()?;
        self.script.sections.push(Section { events, statements: Vec::new() });
        Ok(())
    }

    fn end_section(&self) -> Result<(), String> {
        match self.script.sections.last() {
            Some(section) if section.statements.is_empty() => {
                Err("the header before this line has no statement".into())
            }
            _ => Ok(()),
        }
    }
}

fn attribute(name: &str) -> Option<Parameter> {
    Some(match name {
        "entity" => Parameter::Entity,
        "id" => Parameter::Id,
        "event" => Parameter::Event,
        "data" => Parameter::Data,
        "sequence" => Parameter::Sequence,
        "time" => Parameter::Time,
        _ => return None,
    })
}

/// The events of a comment that is a header. A mistyped header is refused, since its statements would otherwise run
/// for the events of the section before it.
fn header(comment: &str) -> Result<Option<Vec<(String, String)>>, String> {
    let text = comment.trim_matches(|c: char| c == '*' || c.is_whitespace());
    let (word, rest) = text.split_at(text.find(|c: char| !c.is_alphabetic()).unwrap_or(text.len()));
    let after_colon = rest.trim_start().strip_prefix(':');
    match (word.eq_ignore_ascii_case("on"), after_colon, event_list(after_colon.unwrap_or(rest))) {
        (true, Some(_), Some(events)) => Ok(Some(events)),
        (true, Some(_), None) | (false, Some(_), Some(_)) => Err(HEADER_FORM.into()),
        (true, None, Some(_)) if rest.starts_with(' ') => Err(HEADER_FORM.into()),
        (false, Some(_), None) if word == "query" => Err("a sink has no queries".into()),
        _ => Ok(None),
    }
}

const HEADER_FORM: &str =
    "write a header as `-- on: TYPE/EVENT, TYPE/EVENT`, or reword the comment";

fn event_list(text: &str) -> Option<Vec<(String, String)>> {
    let is_name = |name: &str| {
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_@.".contains(c))
    };
    let event = |text: &str| {
        let (of, name) = text.trim().split_once('/')?;
        (is_name(of) && is_name(name)).then(|| (of.to_owned(), name.to_owned()))
    };
    text.split(" --").next()?.trim_end_matches([';', ' ']).split(',').map(event).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(sql: &str, expected: &str) -> Vec<Parameter> {
        let mut script = Script::parse(&format!("-- on: a/b\nselect {sql};")).unwrap();
        let statement = script.sections.remove(0).statements.remove(0);
        assert_eq!(statement.sql, format!("select {expected}"));
        statement.parameters
    }

    #[test]
    fn parameters_are_numbered_by_occurrence() {
        let parameters = check(
            r#":a::int, array[:a,:"b-c"], x=@id, @data->>'k', @time"#,
            "($1)::int, array[($2),($3)], x=($4), ($5::jsonb)->>'k', ($6::bigint)",
        );
        let field = |name: &str| Parameter::Field(name.into());
        let attributes = [Parameter::Id, Parameter::Data, Parameter::Time];
        assert_eq!(parameters, [[field("a"), field("a"), field("b-c")], attributes].concat());
    }

    #[test]
    fn quotes_casts_slices_and_operators_have_no_parameters() {
        let texts = [
            r#"':a;''@id', ":a"";", E'\';:a', date'\', x::text"#,
            "$$ :a; $$, $é$ $$ @id $é$, a$1",
            "a[1:n], a[lo:hi], a[f(x):n], f(x := 1)",
            "a @> b, a <@ b, a<@b, a@@b, @ -1, a ^@b, '-- on: c/d'",
        ];
        for text in texts {
            assert_eq!(check(text, text), []);
        }
        assert_eq!(check("1/* :a /* ; */ ' */+ 2 -- it's :b;\n", "1 + 2  \n"), []);
    }

    #[test]
    fn headers_begin_sections() {
        let text = "\u{feff}create table t ();\r\n-- On deposit, add.\r\n-- ON: a/b, a/@deleted\r\n\
            delete from t; select 1;\r\n/* on: c/d */ select 2";
        let script = Script::parse(text).unwrap();
        let sizes = script.sections.iter().map(|s| (s.events.len(), s.statements.len()));
        assert_eq!((script.setup.len(), sizes.collect()), (1, vec![(2, 2), (1, 1)]));
        assert_eq!(script.sections[1].statements[0].line, 5);
    }

    #[test]
    fn mistakes_are_refused_with_their_line() {
        let cases = [
            ("COMMIT;", "must begin with"),
            ("select @nope;", "@nope is unknown"),
            ("select n<@sequence;", "ambiguous"),
            ("select $1;", "instead of $1"),
            ("select 'a;", "no end"),
            ("select $a$ $b$;", "no end"),
            ("/* /* */", "no end"),
            ("-- on c/d", "write a header"),
            ("-- onn: c/d", "write a header"),
            ("-- on: c", "write a header"),
            ("-- query: all", "no queries"),
            ("select 1 -- on: c/d", "no semicolon"),
            ("-- on: c/d", "no statement"),
        ];
        for (text, reason) in cases {
            let error = Script::parse(&format!("-- on: a/b\nselect 1;\n{text}")).unwrap_err();
            assert!(error.line == 3 && error.reason.contains(reason), "{text}: {error}");
        }
        assert!(Script::parse("create table t ();").is_err());
    }
}
