//! Clients in Python.

use super::source::{Source, quote, summary};
use crate::{Content, Interface, Shape, names::Names};

/// Keywords, and the names that annotations use.
const RESERVED: &str = "and as assert async await bool break bytes class continue def del elif else except finally float \
    for from global if import in int is lambda nonlocal not or pass raise return str try while with yield";

/// A client in Python, which needs only the standard library.
#[must_use]
pub fn python(interface: Interface<'_>) -> String {
    let (mut source, mut names) = (Source::default(), Names::with_reserved(RESERVED));
    for endpoint in interface.endpoints() {
        let (name, argument) = (&endpoint.operation.name, endpoint.argument());
        let (parameter, body) = match &argument {
            Content::Empty => (String::new(), "None"),
            Content::Bytes(_) => (", argument: bytes".into(), "argument"),
            Content::Json(shape) => {
                let of = type_of(&mut source, shape, &format!("{name} argument"));
                (
                    format!(
                        ", argument: {of}{}",
                        if argument.is_optional() { " = {}" } else { "" }
                    ),
                    "json.dumps(argument, allow_nan=False).encode()",
                )
            }
        };
        let (method, key_parameter, key) = match endpoint.is_command {
            true => ("POST", ", *, idempotency_key: str | None = None", ", idempotency_key"),
            false => ("GET", "", ""),
        };
        let call = format!(
            "self._call({method:?}, {name:?}, {}, {body}{key})",
            quote(&endpoint.operation.request_type)
        );
        let (reply, statement) = match endpoint.reply() {
            Content::Empty => ("None".into(), call),
            Content::Bytes(_) => ("bytes".into(), format!("return {call}")),
            Content::Json(shape) => (
                type_of(&mut source, &shape, &format!("{name} reply")),
                format!("return json.loads({call})"),
            ),
        };
        source.methods += &format!(
            "    def {}(self{parameter}{key_parameter}) -> {reply}:\n        \"\"\"{}\"\"\"\n        {statement}\n\n",
            names.snake(name),
            docstring(&summary(endpoint)),
        );
    }
    source.finish(include_str!("python.tmpl"), interface)
}

/// Escapes backslashes, and the quotes that could end a docstring.
fn docstring(text: &str) -> String {
    let following = text.chars().skip(1).chain(['"']);
    let escape = |(c, next)| match (c, next) {
        ('\\', _) | ('"', '"') => format!("\\{c}"),
        _ => String::from(c),
    };
    text.chars().zip(following).map(escape).collect()
}

fn type_of(source: &mut Source, shape: &Shape, name: &str) -> String {
    match shape {
        Shape::Any => "Any".into(),
        Shape::Null => "None".into(),
        Shape::Boolean => "bool".into(),
        Shape::Integer(_) => "int".into(),
        Shape::Number(_) => "float".into(),
        Shape::String(_) => "str".into(),
        Shape::Literal(text) => format!("Literal[{}]", quote(text)),
        Shape::List(item, _) => format!("List[{}]", type_of(source, item, name)),
        Shape::Map(value) => format!("Dict[str, {}]", type_of(source, value, name)),
        Shape::Union(all) => format!(
            "Union[{}]",
            all.iter().map(|one| type_of(source, one, name)).collect::<Vec<_>>().join(", ")
        ),
        Shape::Object(object) => source.object_type(object, name, |source, name| {
            let mut text = format!("{name} = TypedDict({name:?}, {{\n");
            for (key, field) in &object.fields {
                let of = type_of(source, &field.shape, &format!("{name} {key}"));
                text += &format!(
                    "    {}: {},\n",
                    quote(key),
                    if field.is_required { of } else { format!("NotRequired[{of}]") }
                );
            }
            text + "})\n\n"
        }),
    }
}
