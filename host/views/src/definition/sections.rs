//! Divides the file of a view into its sections: tables, statements for events, and queries.

use std::collections::BTreeSet;

use stead_api::ViewError;
use stead_model::EntityType;

use super::{ViewDefinition, definition_error};
use crate::{
    headers::{self, CommentKind, Header, Keyword},
    named_query::{NamedQuery, QueryParameter, parse_query},
    rules::ViewRules,
    sql_text::{Comment, Part},
    statement::SqlStatement,
};

impl ViewDefinition {
    /// Divides a file into its sections. `takes_misplaced` is whether misplaced headers begin sections, too.
    pub(super) fn read(
        parts: &[Part<'_>],
        rules: ViewRules,
        takes_misplaced: bool,
    ) -> Result<Self, ViewError> {
        let mut definition = Self { rules, ..Self::default() };
        let mut section = Section::Schema;
        for part in parts {
            match part {
                Part::Comment(comment) => {
                    if let Some(header) = definition.header(comment, takes_misplaced)? {
                        section.finish()?;
                        section = Section::begin(header, comment.line, rules)?;
                    }
                }
                &Part::Statement { sql, line } => {
                    definition.add(&mut section, SqlStatement { sql: sql.into(), line })?;
                }
            }
        }
        section.finish()?;
        Ok(definition)
    }

    /// The header that a comment is. Warns of comments that resemble one.
    fn header<'a>(
        &mut self,
        comment: &Comment<'a>,
        takes_misplaced: bool,
    ) -> Result<Option<Header<'a>>, ViewError> {
        let mut warn = |what: &str| {
            let advice = "write `-- on: TYPE/EVENT` or `-- query: NAME` on a line of its own, before the statements";
            self.warnings.insert((comment.line, format!("this comment {what}; {advice}")));
        };
        match (headers::classify(comment, self.rules), comment.within) {
            (CommentKind::Header(_), Some(line)) => Err(definition_error(
                line,
                "the statement has no semicolon before the next section",
            )),
            (CommentKind::Header(header), None) => Ok(Some(header)),
            (CommentKind::Misplaced(header), None) if takes_misplaced => {
                warn("is read as the header of the statements that follow it");
                Ok(Some(header))
            }
            (CommentKind::Misplaced(_) | CommentKind::Doubtful, _) => {
                warn("looks like a header, but begins no section");
                Ok(None)
            }
            (CommentKind::Malformed(reason), _) => Err(definition_error(comment.line, reason)),
            (CommentKind::Prose, _) => Ok(None),
        }
    }

    /// Whether each statement begins as its section requires.
    pub(super) fn is_plausible(&self) -> bool {
        self.event_statements.iter().all(|(_, statement)| statement.changes_rows())
            && self
                .queries
                .values()
                .all(|query| query.statement.begins_with(&["select", "values", "with"]))
    }

    fn add(&mut self, section: &mut Section, statement: SqlStatement) -> Result<(), ViewError> {
        match section {
            Section::Schema => self.schema.push(statement),
            Section::Handler { events, is_empty, .. } => {
                *is_empty = false;
                let names =
                    events.iter().map(|(entity_type, event)| format!("{entity_type}/{event}"));
                self.event_statements.push((names.collect(), statement.clone()));
                for (entity_type, event) in events {
                    let handlers = self.handlers.entry(entity_type.clone()).or_default();
                    handlers.entry(event.clone()).or_default().push(statement.clone());
                }
            }
            Section::Query { name, parameters, line } => {
                let Some(parameters) = parameters.take() else {
                    return Err(definition_error(
                        statement.line,
                        format!("the query {name} has more than one statement"),
                    ));
                };
                let query = NamedQuery { parameters, statement };
                if self.queries.insert(name.clone(), query).is_some() {
                    let reason = format!("there are two queries with the name {name}");
                    return Err(definition_error(*line, reason));
                }
            }
        }
        Ok(())
    }
}

/// The section of the file to which the next statement belongs.
enum Section {
    Schema,
    Handler {
        events: Vec<(EntityType, String)>,
        is_empty: bool,
        line: usize,
    },
    /// `parameters` is `None` once the query has its statement.
    Query {
        name: String,
        parameters: Option<Vec<QueryParameter>>,
        line: usize,
    },
}

impl Section {
    fn begin(header: Header<'_>, line: usize, rules: ViewRules) -> Result<Self, ViewError> {
        let section = match header.keyword {
            Keyword::On => parse_events(header.content).map(|mut events| {
                // An event that is listed twice still happens once.
                let mut listed = BTreeSet::new();
                events.retain(|event| listed.insert(event.clone()) || rules == ViewRules::First);
                Self::Handler { events, is_empty: true, line }
            }),
            Keyword::Query => parse_query(header.content, rules)
                .map(|(name, parameters)| Self::Query { name, parameters: Some(parameters), line }),
        };
        section.map_err(|reason| definition_error(line, reason))
    }

    fn finish(&self) -> Result<(), ViewError> {
        match self {
            Self::Handler { is_empty: true, line, .. }
            | Self::Query { parameters: Some(_), line, .. } => {
                Err(definition_error(*line, "this section has no statement"))
            }
            Self::Schema | Self::Handler { .. } | Self::Query { .. } => Ok(()),
        }
    }
}

/// Parses `TYPE/EVENT, …`.
fn parse_events(content: &str) -> Result<Vec<(EntityType, String)>, String> {
    let events = content.split(',').map(|text| {
        let text = text.trim();
        let parsed = text.split_once('/').filter(|(_, event)| !event.is_empty());
        let (entity_type, event) = parsed.ok_or_else(|| {
            format!("{text:?} is not an event: write TYPE/EVENT, as in cart/item-added")
        })?;
        let entity_type = entity_type.parse().map_err(|error| format!("{text:?}: {error}"))?;
        Ok((entity_type, event.to_owned()))
    });
    events.collect()
}
