//! Tells the comments that begin a section, such as `-- on: cart/item-added`, from prose.

use crate::{rules::ViewRules, sql_text::Comment};

/// The kind of a section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keyword {
    /// Statements for events.
    On,
    /// A query.
    Query,
}

/// A comment that begins a section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header<'a> {
    /// The word before the colon.
    pub keyword: Keyword,
    /// The text after the colon.
    pub content: &'a str,
}

/// What a comment means.
#[derive(Debug, PartialEq, Eq)]
pub enum CommentKind<'a> {
    /// A header in a `--` comment on a line of its own.
    Header(Header<'a>),
    /// A header in a block comment, or behind other text.
    Misplaced(Header<'a>),
    /// The file is refused for this reason.
    Malformed(&'static str),
    /// The comment resembles a header, and gets a warning.
    Doubtful,
    /// Any other comment.
    Prose,
}

const NEEDS_COLON: &str = "this comment looks like a header without its colon: write `-- on: TYPE/EVENT` or \
    `-- query: NAME`, or reword the comment";
const NEEDS_LEVEL: &str = "until all nodes have format level 4, only headers may begin with `on` or `query`: write \
    `-- on: TYPE/EVENT` or `-- query: NAME` in lower case, or reword the comment";

/// Decides what a comment means.
pub fn classify<'a>(comment: &Comment<'a>, rules: ViewRules) -> CommentKind<'a> {
    let text = match comment.is_block {
        true => without_stars(comment.text),
        false => comment.text.trim_start_matches('-').trim(),
    };
    if text.contains('\n') {
        let is_header = |line| !matches!(classify_line(without_stars(line)), CommentKind::Prose);
        return if text.lines().any(is_header) {
            CommentKind::Doubtful
        } else {
            CommentKind::Prose
        };
    }
    if comment.is_block || !comment.is_own_line {
        return match classify_line(text) {
            CommentKind::Header(header) => CommentKind::Misplaced(header.without_remark()),
            CommentKind::Malformed(_) => CommentKind::Doubtful,
            kind => kind,
        };
    }
    match (exact_header(comment.text), rules) {
        (Some(header), ViewRules::First) => CommentKind::Header(header),
        (Some(header), ViewRules::Second) => CommentKind::Header(header.without_remark()),
        (None, ViewRules::First) if keyword(first_word(text).0).is_some() => {
            CommentKind::Malformed(NEEDS_LEVEL)
        }
        (None, _) => match classify_line(text) {
            CommentKind::Header(header) => CommentKind::Header(header.without_remark()),
            kind => kind,
        },
    }
}

impl Header<'_> {
    /// Removes what SQL allows at the end of any line: a semicolon, and a further comment.
    fn without_remark(self) -> Self {
        // The default of a parameter may have dashes.
        if self.keyword == Keyword::Query && self.content.ends_with(')') {
            return self;
        }
        let content = self.content.split(" --").next().unwrap_or_default();
        Self { content: content.trim_end_matches([';', ' ', '\t']), ..self }
    }
}

/// A header in lower case is never prose, whatever follows its colon.
fn exact_header(text: &str) -> Option<Header<'_>> {
    let (word, content) = text.split_once(':')?;
    let keyword = keyword(word.trim()).filter(|_| !word.contains(char::is_uppercase))?;
    Some(Header { keyword, content: content.trim() })
}

/// Classifies the text of a comment, as if it had a line of its own.
fn classify_line(text: &str) -> CommentKind<'_> {
    let (word, rest) = first_word(text);
    let content = rest.trim_start().strip_prefix(':').map(str::trim);
    match (keyword(word), content) {
        (Some(keyword), Some(content)) if begins_as_header(keyword, content) => {
            CommentKind::Header(Header { keyword, content })
        }
        (Some(Keyword::On), Some(content)) if !content.is_empty() && !content.contains(' ') => {
            CommentKind::Doubtful
        }
        (Some(keyword), None) if !rest.starts_with(['-', '_']) => {
            let content = rest.trim_start_matches(|c: char| !c.is_alphanumeric());
            let is_header = match keyword {
                Keyword::On => is_event_list(content),
                Keyword::Query => match content.split_once('(') {
                    Some((name, list)) => is_name(name) && list.ends_with(')'),
                    None => word == "query" && is_name(content),
                },
            };
            let mut first_words = content.split_whitespace().take(2);
            let names_event = keyword == Keyword::On
                && first_words.any(|word| is_event_list(word.trim_end_matches([':', ';'])));
            match (is_header, names_event) {
                (true, _) => CommentKind::Malformed(NEEDS_COLON),
                (false, true) => CommentKind::Doubtful,
                (false, false) => CommentKind::Prose,
            }
        }
        // The keyword may be mistyped.
        (None, Some(content)) if is_event_list(content) => CommentKind::Doubtful,
        _ => CommentKind::Prose,
    }
}

/// Whether the text after a colon is meant as the content of a header, although it may have mistakes.
fn begins_as_header(keyword: Keyword, content: &str) -> bool {
    let content = Header { keyword, content }.without_remark().content;
    let name = match keyword {
        Keyword::On => content.split('/').next(),
        Keyword::Query => content.split('(').next(),
    };
    name.is_some_and(|name| is_name(name.trim_end()))
}

fn is_event_list(text: &str) -> bool {
    text.split(',').all(|event| {
        event.trim().split_once('/').is_some_and(|(of, event)| is_name(of) && is_name(event))
    })
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_@".contains(c))
}

fn keyword(word: &str) -> Option<Keyword> {
    let keywords = [("on", Keyword::On), ("query", Keyword::Query)].into_iter();
    keywords.filter(|(known, _)| known.eq_ignore_ascii_case(word)).map(|(_, found)| found).next()
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(text.len()))
}

fn without_stars(text: &str) -> &str {
    text.trim_matches(|c: char| c == '*' || c.is_whitespace())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql_text::{self, Part};

    #[track_caller]
    fn check(texts: &[&str], rules: ViewRules, expected: &CommentKind<'_>) {
        for text in texts {
            let parts = sql_text::split(text).expect("complete");
            let Some(Part::Comment(comment)) = parts.last() else { panic!("{parts:?}") };
            assert_eq!(classify(comment, rules), *expected, "{text}");
        }
    }

    const HEADER: Header<'_> = Header { keyword: Keyword::On, content: "a/b" };

    #[test]
    fn header_may_have_the_forms_of_sql() {
        let own_line =
            ["--on:a/b", "  -- ON : a/b\r\n", "--- On: a/b", "-- on: a/b;", "-- on: a/b -- why"];
        check(&own_line, ViewRules::Second, &CommentKind::Header(HEADER));
        let misplaced = ["/* on: a/b */", "/**\n * ON: a/b\n */", "select 1; -- on: a/b"];
        check(&misplaced, ViewRules::Second, &CommentKind::Misplaced(HEADER));
    }

    #[test]
    fn prose_may_begin_with_a_keyword() {
        let prose = [
            "-- On deposit, add the amount.",
            "-- on conflict, add to the row",
            "-- On insert/update, the total changes",
            "-- on-call/off-call",
            "-- Query for the start page",
            "-- Query: all accounts (by balance)",
            "-- Query helpers",
            "-- see: https://example.com/a",
            "-- -- on: a/b",
            "/*\n-- on: a/b\ndelete from t;\n*/",
            "select 1; -- query: returns one row",
        ];
        check(&prose, ViewRules::Second, &CommentKind::Prose);
    }

    #[test]
    fn comment_that_resembles_a_header_is_not_prose() {
        let malformed = ["-- on a/b, c/d", "-- ON; a/b", "-- query all", "-- Query top(n integer)"];
        check(&malformed, ViewRules::Second, &CommentKind::Malformed(NEEDS_COLON));
        let doubtful = ["-- onn: a/b", "/* on a/b */", "/* Deposits.\n on: a/b */"];
        check(&doubtful, ViewRules::Second, &CommentKind::Doubtful);
        let doubtful =
            ["-- on a/b:", "-- on a/b;", "-- on a/b -- why", "-- on event: a/b", "-- On: a.b"];
        check(&doubtful, ViewRules::Second, &CommentKind::Doubtful);
    }

    /// Nodes with only the first rules refuse these comments, and would have no copy of the view.
    #[test]
    fn first_rules_reserve_the_keywords() {
        let refused = ["-- On deposit, add.", "-- ON: a/b", "--- on: a/b"];
        check(&refused, ViewRules::First, &CommentKind::Malformed(NEEDS_LEVEL));
    }
}
