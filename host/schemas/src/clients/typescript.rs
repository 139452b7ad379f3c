//! Clients in TypeScript.

use super::source::{Source, quote, summary};
use crate::{Content, Interface, Shape, names::Names};

/// A client in TypeScript, which needs only `fetch`.
#[must_use]
pub fn typescript(interface: Interface<'_>) -> String {
    let (mut source, mut names) = (Source::default(), Names::with_reserved("constructor then"));
    for endpoint in interface.endpoints() {
        let (name, argument) = (&endpoint.operation.name, endpoint.argument());
        let (parameter, body) = match &argument {
            Content::Empty => (String::new(), "undefined"),
            // `fetch` can't send a body with GET.
            Content::Bytes(_) if !endpoint.is_command => continue,
            Content::Bytes(_) => ("argument: ArrayBuffer, ".into(), "argument"),
            Content::Json(shape) => {
                let of = type_of(&mut source, shape, &format!("{name} argument"));
                (
                    format!(
                        "argument: {of}{}, ",
                        if argument.is_optional() { " = {}" } else { "" }
                    ),
                    "exactJson.stringify(argument)",
                )
            }
        };
        let kind = if endpoint.is_command { "command" } else { "query" };
        let call = format!("await this.#{kind}({name:?}, {body}, options)");
        let (reply, statement) = match endpoint.reply() {
            Content::Empty => ("void".into(), call),
            Content::Bytes(_) => ("ArrayBuffer".into(), format!("return ({call}).arrayBuffer()")),
            Content::Json(shape) => {
                let of = type_of(&mut source, &shape, &format!("{name} reply"));
                (of.clone(), format!("return exactJson.parse(await ({call}).text()) as {of}"))
            }
        };
        source.methods += &format!(
            "  /** {} */\n  async {}({parameter}options: CallOptions = {{}}): Promise<{reply}> {{\n    {statement};\n  }}\n\n",
            summary(endpoint).replace("*/", "*\\/"),
            names.lower_camel(name),
        );
    }
    source.finish(include_str!("typescript.tmpl"), interface)
}

fn type_of(source: &mut Source, shape: &Shape, name: &str) -> String {
    match shape {
        Shape::Any => "unknown".into(),
        Shape::Null => "null".into(),
        Shape::Boolean => "boolean".into(),
        Shape::Integer(_) | Shape::Number(_) => "number".into(),
        Shape::String(_) => "string".into(),
        Shape::Literal(text) => quote(text),
        Shape::List(item, _) => format!("Array<{}>", type_of(source, item, name)),
        Shape::Map(value) => format!("Record<string, {}>", type_of(source, value, name)),
        Shape::Union(all) => {
            all.iter().map(|one| type_of(source, one, name)).collect::<Vec<_>>().join(" | ")
        }
        Shape::Object(object) => source.object_type(object, name, |source, name| {
            let mut text = format!("export interface {name} {{\n");
            for (key, field) in &object.fields {
                let of = type_of(source, &field.shape, &format!("{name} {key}"));
                text += &format!(
                    "  {}{}: {of};\n",
                    quote(key),
                    if field.is_required { "" } else { "?" }
                );
            }
            text + "}\n\n"
        }),
    }
}
