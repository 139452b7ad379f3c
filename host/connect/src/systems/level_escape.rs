//! Keeps a value within one level of a NATS subject or an MQTT topic.

use percent_encoding::percent_encode_byte;

/// Appends a value to a NATS subject.
pub fn subject_token(value: &str, subject: &mut String) {
    escape(value, "-_:@", subject);
}

/// Appends a value to an MQTT topic.
pub fn topic_level(value: &str, topic: &mut String) {
    escape(value, "-_:@.", topic);
}

/// Percent-encodes all but letters, digits and `punctuation`. Different values stay different.
fn escape(value: &str, punctuation: &str, name: &mut String) {
    for character in value.chars() {
        if character.is_alphanumeric() || punctuation.contains(character) {
            name.push(character);
        } else {
            name.extend(character.encode_utf8(&mut [0; 4]).bytes().map(percent_encode_byte));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_add_no_level_and_no_wildcard() {
        for (value, token, level) in [
            ("Zoë-7_a:b@c", "Zoë-7_a:b@c", "Zoë-7_a:b@c"),
            ("a.b/c", "a%2Eb%2Fc", "a.b%2Fc"),
            ("*>+#$", "%2A%3E%2B%23%24", "%2A%3E%2B%23%24"),
            ("%2E", "%252E", "%252E"),
            (" \r\n\0\u{ffff}", "%20%0D%0A%00%EF%BF%BF", "%20%0D%0A%00%EF%BF%BF"),
        ] {
            let (mut subject, mut topic) = (String::new(), String::new());
            subject_token(value, &mut subject);
            topic_level(value, &mut topic);
            assert_eq!((subject.as_str(), topic.as_str()), (token, level));
        }
    }
}
