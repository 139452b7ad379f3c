//! Splits PostgreSQL's SQL into what a sink's file needs: comments, semicolons and parameters.

/// A piece of SQL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Token<'a> {
    /// Text that the server gets as it is: a word, a quoted text, or another character.
    Verbatim(&'a str),
    /// The text of a comment, without its delimiters.
    Comment(&'a str),
    /// The end of a statement.
    Semicolon,
    /// `:name` or `:"name"`, without colon and quotes.
    Field(&'a str),
    /// `@name`, without the sign.
    Attribute(&'a str),
}

/// Reads the token at the start of `rest`, and returns it with its length. `previous` is the character before it.
///
/// # Errors
/// If a quote or a comment has no end, or a parameter is numbered.
pub fn next_token(rest: &str, previous: char) -> Result<(Token<'_>, usize), &'static str> {
    let verbatim = |length: usize| (Token::Verbatim(rest.split_at(length).0), length);
    let Some(first) = rest.chars().next() else { return Ok(verbatim(0)) };
    let after = rest.split_at(first.len_utf8()).1;
    Ok(match first {
        ';' => (Token::Semicolon, 1),
        '-' if after.starts_with('-') => {
            let line = rest.lines().next().unwrap_or(rest);
            (Token::Comment(line.trim_start_matches('-')), line.len())
        }
        '/' if after.starts_with('*') => block_comment(rest)?,
        '\'' | '"' => verbatim(quoted_length(rest, false)?),
        'e' | 'E' if after.starts_with('\'') => verbatim(1 + quoted_length(after, true)?),
        '$' => verbatim(dollar_quoted_length(rest, after)?),
        ':' if after.starts_with(':') => verbatim(2),
        // After a value, a colon separates the bounds of an array's slice.
        ':' if is_word_part(previous) || ")]".contains(previous) => verbatim(1),
        ':' if after.starts_with('"') => {
            let quoted = after.split_at(quoted_length(after, false)?).0;
            (Token::Field(quoted.get(1..quoted.len() - 1).unwrap_or_default()), 1 + quoted.len())
        }
        ':' if !name(after).is_empty() => (Token::Field(name(after)), 1 + name(after).len()),
        '@' if after.starts_with('@') => verbatim(2),
        '@' if !name(after).is_empty() => (Token::Attribute(name(after)), 1 + name(after).len()),
        _ if is_word_part(first) => verbatim(rest.find(|c| !is_word_part(c)).unwrap_or(rest.len())),
        _ => verbatim(first.len_utf8()),
    })
}

fn is_word_part(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '$'
}

/// The name at the start of a text, which may be empty.
fn name(text: &str) -> &str {
    let name = text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default();
    if name.starts_with(|c: char| c.is_ascii_digit()) { "" } else { name }
}

fn quoted_length(text: &str, has_escapes: bool) -> Result<usize, &'static str> {
    let mut bytes = text.bytes().enumerate().peekable();
    let quote = bytes.next().map(|(_, quote)| quote);
    while let Some((index, byte)) = bytes.next() {
        if byte == b'\\' && has_escapes {
            bytes.next();
        } else if Some(byte) == quote && bytes.next_if(|(_, next)| *next == byte).is_none() {
            return Ok(index + 1);
        }
    }
    Err("a quote has no end")
}

fn dollar_quoted_length(text: &str, after_dollar: &str) -> Result<usize, &'static str> {
    if after_dollar.starts_with(|c: char| c.is_ascii_digit()) {
        return Err("parameters have names here: write :FIELD or @id instead of $1");
    }
    let delimiter = format!("${}$", name(after_dollar));
    let Some(body) = text.strip_prefix(&delimiter) else { return Ok(1) };
    Ok(body.find(&delimiter).ok_or("a dollar quote has no end")? + 2 * delimiter.len())
}

/// Block comments nest.
fn block_comment(text: &str) -> Result<(Token<'_>, usize), &'static str> {
    let (mut depth, mut index) = (0, 0);
    while let Some(pair) = text.as_bytes().get(index..index + 2) {
        (depth, index) = match pair {
            b"/*" => (depth + 1, index + 2),
            b"*/" => (depth - 1, index + 2),
            _ => (depth, index + 1),
        };
        if depth == 0 {
            return Ok((Token::Comment(text.get(2..index - 2).unwrap_or_default()), index));
        }
    }
    Err("a comment has no end")
}
