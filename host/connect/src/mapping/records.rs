//! The table `[to.stead]`: makes a record a command or a publication.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, de::Error as _};
use stead_client::{Line, LineBody, LineIdentity, LineTarget};
use stead_model::{EntityId, EntityType, RequestId};

use super::{
    argument_check::Argument,
    message::{Message, RecordAttribute},
};
use crate::{
    dead_letters::digest,
    fields::Fields,
    format::{Format, Unusable},
    source::{Identity, Record},
    template::{Template, verbatim},
};

type RecordTemplate = Template<RecordAttribute>;

/// What becomes of a record that an entity rejects. A rejection uses up the record's number, so it is final.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnRejection {
    #[default]
    DeadLetter,
    Skip,
}

/// What becomes of a record at which an entity's code fails.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnFailure {
    #[default]
    Retry,
    DeadLetter,
}

/// A valid table `[to.stead]`.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Table")]
pub struct RecordMapping {
    /// See [`OnRejection`].
    pub on_rejection: OnRejection,
    /// See [`OnFailure`].
    pub on_failure: OnFailure,
    receiver: Receiver,
    idempotency_key: Option<RecordTemplate>,
    fields: Option<Fields<RecordAttribute>>,
}

#[derive(Debug)]
enum Receiver {
    Entity {
        entity_type: EntityType,
        id: RecordTemplate,
        command: RecordTemplate,
        commands: Commands,
    },
    Topic {
        topic: EntityType,
        key: Option<RecordTemplate>,
    },
}

/// What each value of the template `command` stands for.
type Commands = BTreeMap<String, Choice>;

/// A value of `commands`. `None` skips the record.
#[derive(Debug)]
struct Choice(Option<Command>);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Command {
    name: String,
    /// Replaces the mapping's `fields`.
    fields: Option<Fields<RecordAttribute>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Table {
    #[serde(rename = "type")]
    entity_type: Option<EntityType>,
    id: Option<RecordTemplate>,
    command: Option<RecordTemplate>,
    commands: Option<Commands>,
    topic: Option<EntityType>,
    key: Option<RecordTemplate>,
    idempotency_key: Option<RecordTemplate>,
    fields: Option<Fields<RecordAttribute>>,
    #[serde(default)]
    on_rejection: OnRejection,
    #[serde(default)]
    on_failure: OnFailure,
}

impl TryFrom<Table> for RecordMapping {
    type Error = &'static str;

    fn try_from(table: Table) -> Result<Self, &'static str> {
        let template = |text: &str| text.parse::<RecordTemplate>().expect("a valid template");
        let receiver = match (table.entity_type, table.topic) {
            (Some(_), None) if table.key.is_some() => {
                return Err("`key` is for a topic; a type has `id`");
            }
            (Some(entity_type), None) => Receiver::Entity {
                entity_type,
                id: table.id.unwrap_or_else(|| template("{@key}")),
                command: (table.command)
                    .or_else(|| table.commands.as_ref().map(|_| template("{@operation}")))
                    .ok_or("a `type` needs a `command`")?,
                commands: table.commands.unwrap_or_default(),
            },
            (None, Some(topic))
                if table.id.is_none() && table.command.is_none() && table.commands.is_none() =>
            {
                Receiver::Topic { topic, key: table.key }
            }
            (None, Some(_)) => {
                return Err("`id`, `command` and `commands` are for a type; a topic has `key`");
            }
            _ => return Err("[to.stead] needs either `type` or `topic`"),
        };
        let Table { idempotency_key, fields, on_rejection, on_failure, .. } = table;
        if idempotency_key.as_ref().is_some_and(|key| key.as_literal().is_some()) {
            return Err("`idempotency-key` must differ between records, as in \"{id}\"");
        }
        Ok(Self { on_rejection, on_failure, receiver, idempotency_key, fields })
    }
}

impl<'de> Deserialize<'de> for Choice {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match toml::Value::deserialize(deserializer)? {
            toml::Value::Boolean(false) => Ok(Self(None)),
            toml::Value::String(name) => Ok(Self(Some(Command { name, fields: None }))),
            toml::Value::Table(table) => table
                .try_into()
                .map(Self)
                .map_err(|error: toml::de::Error| D::Error::custom(error.message())),
            _ => Err(D::Error::custom(
                r#"expected "COMMAND", { name = "COMMAND", fields = {…} } or false"#,
            )),
        }
    }
}

impl RecordMapping {
    /// The outermost fields that all templates use.
    pub fn field_names(&self) -> Vec<&str> {
        let own = self.named_commands().into_iter().filter_map(|(_, fields)| fields);
        let templates = own.chain(&self.fields).flat_map(Fields::templates);
        self.required_templates().chain(templates).flat_map(Template::field_names).collect()
    }

    /// The templates for the id, the command and the keys.
    fn required_templates(&self) -> impl Iterator<Item = &RecordTemplate> {
        let templates = match &self.receiver {
            Receiver::Entity { id, command, .. } => [Some(id), Some(command)],
            Receiver::Topic { key, .. } => [key.as_ref(), None],
        };
        templates.into_iter().flatten().chain(&self.idempotency_key)
    }

    /// Why no record of a source can fit. `operations` is empty if the source doesn't list them.
    pub fn conflict(&self, has_keys: bool, operations: &[&str]) -> Option<String> {
        let mut attributes = self.required_templates().flat_map(Template::attributes);
        if !has_keys && attributes.any(|attribute| matches!(attribute, RecordAttribute::Key)) {
            return Some("this source has no {@key}, which is also the default of `id`".into());
        }
        let Receiver::Entity { command, commands, .. } = &self.receiver else { return None };
        let is_operation = command.to_string() == "{@operation}" && !operations.is_empty();
        let unknown =
            commands.keys().find(|key| is_operation && !operations.contains(&key.as_str()))?;
        Some(format!(
            "`commands` has `{unknown}`, and the operations are {}",
            operations.join(", ")
        ))
    }

    /// The id of all records, if `id` has no placeholder.
    pub fn constant_id(&self) -> Option<&str> {
        match &self.receiver {
            Receiver::Entity { id, .. } => id.as_literal(),
            Receiver::Topic { .. } => None,
        }
    }

    /// The templates of `fields` that have no value in a record, and were left out.
    pub fn missing_values(
        &self,
        record: &Record,
        format: Format,
        topic_separator: char,
    ) -> Vec<String> {
        let Ok(message) = Message::decode(record, format, topic_separator) else {
            return Vec::new();
        };
        let own = match &self.receiver {
            Receiver::Entity { command, commands, .. } => {
                let name = command.render(&message, message.document(), verbatim).ok();
                name.and_then(|name| commands.get(&name)?.0.as_ref()?.fields.as_ref())
            }
            Receiver::Topic { .. } => None,
        };
        let templates = own.or(self.fields.as_ref()).into_iter().flat_map(Fields::templates);
        let missing =
            templates.filter(|it| matches!(it.render_json(&message, message.document()), Ok(None)));
        missing.map(ToString::to_string).collect()
    }

    /// The commands that the file names, and their `fields`.
    fn named_commands(&self) -> Vec<(&str, Option<&Fields<RecordAttribute>>)> {
        let Receiver::Entity { command, commands, .. } = &self.receiver else { return Vec::new() };
        let chosen = commands.values().filter_map(|choice| choice.0.as_ref());
        let chosen = chosen.map(|Command { name, fields }| {
            (name.as_str(), fields.as_ref().or(self.fields.as_ref()))
        });
        let literal = command.as_literal().filter(|name| !commands.contains_key(*name));
        chosen.chain(literal.map(|name| (name, self.fields.as_ref()))).collect()
    }

    /// The targets that the file names, with any id. If only records name commands, the command is empty.
    pub fn targets(&self) -> Vec<LineTarget<'_>> {
        let entity_type = match &self.receiver {
            Receiver::Topic { topic, .. } => {
                return vec![LineTarget::Topic { topic: topic.as_str(), key: None }];
            }
            Receiver::Entity { entity_type, .. } => entity_type.as_str(),
        };
        let mut names: BTreeSet<_> =
            self.named_commands().into_iter().map(|(name, _)| name).collect();
        names.extend(names.is_empty().then_some(""));
        names
            .into_iter()
            .map(|command| LineTarget::Entity { entity_type, id: "any", command })
            .collect()
    }

    /// The receivers' type, unless they are a topic.
    pub fn entity_type(&self) -> Option<&EntityType> {
        match &self.receiver {
            Receiver::Entity { entity_type, .. } => Some(entity_type),
            Receiver::Topic { .. } => None,
        }
    }

    /// Where the mapping doesn't fit the commands' schemas in the type's OpenAPI document, and whether that is
    /// certain. It isn't for `fields` that several commands share: the records of one may lack a field.
    pub fn mismatches(
        &self,
        entity_type: &EntityType,
        document: &serde_json::Value,
    ) -> Vec<(String, bool)> {
        let mismatches = self.named_commands().into_iter().filter_map(|(command, fields)| {
            let argument = match fields {
                Some(fields) => Argument::Mapped(fields.names().collect()),
                None => Argument::Whole(
                    self.required_templates().flat_map(Template::field_names).collect(),
                ),
            };
            let is_shared =
                fields.zip(self.fields.as_ref()).is_some_and(|(a, b)| std::ptr::eq(a, b));
            let is_certain = !(is_shared && self.has_variable_command());
            Some((argument.mismatch(document, entity_type.as_str(), command)?, is_certain))
        });
        mismatches.collect()
    }

    /// Whether a record can name a command that the file doesn't name.
    pub fn has_variable_command(&self) -> bool {
        matches!(&self.receiver, Receiver::Entity { command, .. } if command.as_literal().is_none())
    }

    /// Calls `take` with the line of a record. Returns false if `commands` skips the record.
    pub fn map(
        &self,
        record: &Record,
        format: Format,
        topic_separator: char,
        take: impl FnOnce(&Line<'_>),
    ) -> Result<bool, Unusable> {
        let message = Message::decode(record, format, topic_separator)?;
        let render =
            |template: &RecordTemplate| template.render(&message, message.document(), verbatim);
        let (id_text, command_text, key_text);
        let mut fields = self.fields.as_ref();
        let target = match &self.receiver {
            Receiver::Entity { entity_type, id, command, commands } => {
                command_text = render(command)?;
                let command = match commands.get(&command_text) {
                    Some(Choice(Some(chosen))) => {
                        fields = chosen.fields.as_ref().or(fields);
                        &chosen.name
                    }
                    Some(Choice(None)) => return Ok(false),
                    None => &command_text,
                };
                id_text = render(id)?;
                LineTarget::Entity {
                    entity_type: entity_type.as_str(),
                    id: valid_id(&id_text)?,
                    command,
                }
            }
            Receiver::Topic { topic, key } => {
                key_text = key.as_ref().map(render).transpose()?;
                let key = match &key_text {
                    Some(key) => Some(key.as_str()),
                    None => message.key()?.filter(|key| !key.is_empty()),
                };
                LineTarget::Topic { topic: topic.as_str(), key: key.map(valid_id).transpose()? }
            }
        };
        let key = self.idempotency_key.as_ref().map(|key| valid_key(render(key)?)).transpose()?;
        let identity = match (&key, &record.identity) {
            (Some(key), _) => LineIdentity::Key(key),
            (None, Identity::Sequence(producer, sequence)) => {
                LineIdentity::Sequence(producer, *sequence)
            }
            (None, Identity::None) => LineIdentity::None,
        };
        let mapped = fields.map(|fields| mapped_body(fields, &message)).transpose()?;
        let body = mapped.as_deref().map_or_else(|| message.body(), LineBody::Json);
        take(&Line { target, body, identity });
        Ok(true)
    }
}

fn mapped_body(
    fields: &Fields<RecordAttribute>,
    message: &Message<'_>,
) -> Result<String, Unusable> {
    // All fields would count as missing.
    if matches!(message.body(), LineBody::Bytes(_)) && fields.has_fields() {
        return Err(Unusable("the data is not JSON".into()));
    }
    fields.render(message, message.document())
}

/// The ingress would refuse the line too, but also the lines after it.
fn valid_id(id: &str) -> Result<&str, Unusable> {
    EntityId::new(id).map(|_| id).map_err(|error| Unusable(format!("invalid id or key: {error}")))
}

/// A text that is too long for a key, or has other than visible ASCII characters, is replaced by its digest.
fn valid_key(text: String) -> Result<String, Unusable> {
    match RequestId::parse(&text) {
        Ok(_) => Ok(text),
        Err(_) if text.is_empty() => Err(Unusable("the idempotency key is empty".into())),
        Err(_) => Ok(digest(&text)),
    }
}
