//! Comparisons of subjects with wildcards.

/// Whether a message can match both patterns.
pub fn overlap(left: &str, right: &str) -> bool {
    let (mut left, mut right) = (left.split('.'), right.split('.'));
    loop {
        match (left.next(), right.next()) {
            (None, None) | (Some(">"), Some(_)) | (Some(_), Some(">")) => return true,
            (Some(left), Some(right)) if left == right || left == "*" || right == "*" => {}
            _ => return false,
        }
    }
}

/// Whether a message can have this subject.
pub fn is_literal(subject: &str) -> bool {
    is_pattern(subject) && subject.split('.').all(|token| !matches!(token, "*" | ">"))
}

/// Whether this is a subject, with or without wildcards.
pub fn is_pattern(subject: &str) -> bool {
    let is_token = |token: &str| !token.is_empty() && !token.contains(char::is_whitespace);
    subject.split('.').all(is_token) && subject.rsplit('.').skip(1).all(|token| token != ">")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_overlap_if_a_subject_matches_both() {
        for (left, right, expected) in [
            ("a.b", "a.b", true),
            ("a.*", "*.b", true),
            ("a.>", "a.b.c", true),
            ("a.>", "a", false),
            ("a.*", "a.b.c", false),
            ("a.b", "a.c", false),
        ] {
            assert_eq!((overlap(left, right), overlap(right, left)), (expected, expected));
        }
    }

    #[test]
    fn wildcards_and_empty_tokens_are_not_literal() {
        assert!(is_literal("a.b*"));
        assert!(["a.*", "a.>"].iter().all(|subject| is_pattern(subject) && !is_literal(subject)));
        assert!(!["", "a.", "a..b", "a b", ">.a"].into_iter().any(is_pattern));
    }
}
