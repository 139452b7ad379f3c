//! Paths of the ingress and the admin API.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use stead_model::{Address, EntityType};

/// Everything except the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Encodes text as one segment of a path.
///
/// `.` and `..` are encoded too, because some clients and proxies would resolve them.
pub fn path_segment(text: &str) -> String {
    match text {
        "." => "%2E".into(),
        ".." => "%2E%2E".into(),
        _ => utf8_percent_encode(text, ENCODED).to_string(),
    }
}

/// The path of an entity, the same on the ingress and the admin API.
pub fn entity_path(address: &Address) -> String {
    format!("/entities/{}/{}", address.entity_type, path_segment(address.id.as_str()))
}

/// The path of a command or query on the ingress.
pub fn operation_path(address: &Address, name: &str) -> String {
    format!("{}/{}", entity_path(address), path_segment(name))
}

/// The path of an entity type on the admin API.
pub fn type_path(name: &EntityType) -> String {
    format!("/types/{name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entity_id_is_encoded_as_one_segment() {
        for (id, path) in [
            ("42", "/entities/cart/42"),
            ("a/b", "/entities/cart/a%2Fb"),
            ("é ?#%", "/entities/cart/%C3%A9%20%3F%23%25"),
            ("..", "/entities/cart/%2E%2E"),
            ("a.b-c_d~e", "/entities/cart/a.b-c_d~e"),
        ] {
            let address: Address = format!("cart/{id}").parse().expect("an address");
            assert_eq!(entity_path(&address), path);
        }
    }
}
