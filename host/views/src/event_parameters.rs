//! The parameters of statements for events.

use rusqlite::Statement;
use stead_api::FeedEvent;

use crate::event_data::EventData;

/// An event, as the statements of a view get it.
pub struct AppliedEvent<'a> {
    /// The event in the feed.
    pub stored: &'a FeedEvent,
    /// The name in the view's header. The stored event may have an alias.
    pub name: &'a str,
    /// The data.
    pub data: EventData<'a>,
}

/// The source of a parameter's value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventParameter {
    /// `:name`: a field of the event's data. Null if the event doesn't have it.
    Field(String),
    /// `@entity`: the entity, as in `cart/7`.
    Entity,
    /// `@id`: the id of the entity.
    Id,
    /// `@event`: the name of the event.
    Event,
    /// `@data`: the event's data. JSON is text.
    Data,
    /// `@sequence`: the event's sequence number.
    Sequence,
    /// `@time`: when the event was recorded, in milliseconds since 1970.
    Time,
}

impl EventParameter {
    /// Parses a parameter's name, with its first character.
    ///
    /// # Errors
    /// If no event has such a value.
    pub fn parse(name: &str) -> Result<Self, String> {
        if let Some(field) = name.strip_prefix(':') {
            return Ok(Self::Field(field.into()));
        }
        Ok(match name {
            "@entity" => Self::Entity,
            "@id" => Self::Id,
            "@event" => Self::Event,
            "@data" => Self::Data,
            "@sequence" => Self::Sequence,
            "@time" => Self::Time,
            _ => {
                return Err(format!(
                    "{name} is unknown: use :FIELD for a field of the event, or @entity, @id, @event, \
                     @data, @sequence or @time"
                ));
            }
        })
    }

    /// Whether the value is a part of the event's data, which has to be JSON.
    #[must_use]
    pub fn is_field(&self) -> bool {
        matches!(self, Self::Field(_))
    }

    /// Sets the parameter of a statement to the event's value.
    ///
    /// # Errors
    /// If the value is too large.
    pub fn bind(
        &self,
        statement: &mut Statement<'_>,
        index: usize,
        AppliedEvent { stored: event, name, data }: &AppliedEvent<'_>,
    ) -> rusqlite::Result<()> {
        let integer = |number| i64::try_from(number).unwrap_or(i64::MAX);
        match self {
            Self::Field(name) => data.bind_field(statement, index, name),
            Self::Entity => statement.raw_bind_parameter(index, event.address.to_string()),
            Self::Id => statement.raw_bind_parameter(index, event.address.id.as_str()),
            Self::Event => statement.raw_bind_parameter(index, *name),
            Self::Data => statement.raw_bind_parameter(index, data.whole()),
            Self::Sequence => {
                statement.raw_bind_parameter(index, integer(event.event.sequence.get()))
            }
            Self::Time => {
                statement.raw_bind_parameter(index, integer(event.event.recorded_at.get()))
            }
        }
    }
}

/// The paths that a statement reads from `@data`, as in `@data ->> '$.address.city'`. A path ends at its first index.
pub fn data_paths(sql: &str) -> impl Iterator<Item = &str> {
    sql.match_indices("@data").filter_map(|(start, parameter)| {
        let before = sql.get(..start)?.trim_end().trim_end_matches('(').trim_end();
        let function = before.rsplit(|c: char| !c.is_ascii_alphabetic() && c != '_').next()?;
        let takes_path = ["json_extract", "json_each", "json_tree", "json_array_length"]
            .iter()
            .any(|known| known.eq_ignore_ascii_case(function));
        let rest = sql.get(start + parameter.len()..)?.trim_start();
        let argument = rest.strip_prefix(',').filter(|_| takes_path);
        let rest = rest.strip_prefix("->>").or(rest.strip_prefix("->")).or(argument)?;
        let (path, after) = rest.trim_start().strip_prefix('\'')?.split_once('\'')?;
        let path = path.strip_prefix("$.").unwrap_or(path).split('[').next()?;
        let is_computed = after.trim_start().starts_with("||");
        (!path.is_empty() && !path.contains(['$', '"']) && !is_computed).then_some(path)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constant_paths_into_the_data_are_found() {
        let sql = "select @data ->> '$.a.b', @data->'c', JSON_EACH(@data, '$.d[0].e'), @data ->> '$', \
            coalesce(@data, 'f'), @data ->> '$.g' || :h";
        assert_eq!(data_paths(sql).collect::<Vec<_>>(), ["a.b", "c", "d"]);
    }
}
