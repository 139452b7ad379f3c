//! The metadata of an entity type: its versions, and which of them is deployed.
//!
//! The cluster's metadata log stores it in this form, as JSON with a format number and a
//! checksum:
//!
//! ```text
//! byte 0      format, 1
//! bytes 1-4   CRC-32C of the type's name, a zero byte and the JSON; little endian
//! bytes 5-    JSON
//! ```

use serde::{Deserialize, Serialize};
use stead_model::{ComponentHash, Manifest, SubscriptionControls, TimestampMs, TypeVersion};

const FORMAT: u8 = 1;
/// How many versions of a type are kept for a rollback.
const VERSIONS_MAX: usize = 64;

/// The metadata of one entity type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct TypeMetadata {
    /// The deployed version; `None` if the type is undeployed.
    pub current: Option<TypeVersion>,
    /// The highest version number so far.
    pub last: TypeVersion,
    /// The latest versions, oldest first.
    pub versions: Vec<VersionMetadata>,
    /// What operators have decided about the type's subscriptions.
    #[serde(default, skip_serializing_if = "SubscriptionControls::is_empty")]
    pub subscription_controls: SubscriptionControls,
}

/// The metadata of one version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct VersionMetadata {
    /// The version.
    pub version: TypeVersion,
    /// The component.
    pub component: ComponentHash,
    /// The component's size in bytes.
    pub component_bytes: u64,
    /// When the version was first deployed.
    pub deployed_at: TimestampMs,
    /// The type's settings.
    pub manifest: Manifest,
}

impl TypeMetadata {
    /// A version, if it is still kept.
    #[must_use]
    pub fn version(&self, version: TypeVersion) -> Option<&VersionMetadata> {
        self.versions.iter().find(|metadata| metadata.version == version)
    }

    /// The deployed version.
    #[must_use]
    pub fn current(&self) -> Option<&VersionMetadata> {
        self.version(self.current?)
    }

    /// Returns the metadata after a deployment. The same component as the current one is not a
    /// new version, only its manifest changes.
    #[must_use]
    pub fn with_deployment(&self, mut deployment: VersionMetadata) -> Self {
        let mut metadata = self.clone();
        let is_redeployed = |version: &&mut VersionMetadata| {
            Some(version.version) == self.current && version.component == deployment.component
        };
        if let Some(current) = metadata.versions.iter_mut().find(is_redeployed) {
            current.manifest = deployment.manifest;
            return metadata;
        }
        metadata.last = TypeVersion(metadata.last.get().saturating_add(1));
        deployment.version = metadata.last;
        metadata.current = Some(deployment.version);
        metadata.versions.push(deployment);
        let surplus = metadata.versions.len().saturating_sub(VERSIONS_MAX);
        metadata.versions.drain(..surplus);
        metadata
    }

    /// Encodes the metadata of the type with this name.
    #[must_use]
    pub fn encode(&self, name: &str) -> Vec<u8> {
        let json = serde_json::to_vec(self).expect("metadata has text keys and finite numbers");
        let mut bytes = vec![FORMAT];
        bytes.extend_from_slice(&checksum(name, &json).to_le_bytes());
        bytes.extend_from_slice(&json);
        bytes
    }

    /// Decodes what [`Self::encode`] returned.
    ///
    /// # Errors
    /// If the format is unknown or the bytes are damaged.
    pub fn decode(name: &str, bytes: &[u8]) -> Result<Self, TypeMetadataError> {
        let (head, json) = bytes.split_at_checked(5).ok_or(TypeMetadataError::Truncated)?;
        let (&format, sum) = head.split_first().ok_or(TypeMetadataError::Truncated)?;
        if format != FORMAT {
            return Err(TypeMetadataError::Format(format));
        }
        if sum != checksum(name, json).to_le_bytes() {
            return Err(TypeMetadataError::Checksum);
        }
        serde_json::from_slice(json).map_err(|error| TypeMetadataError::Json(error.to_string()))
    }
}

/// Why type metadata can't be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TypeMetadataError {
    /// Bytes are missing.
    #[error("the metadata is truncated")]
    Truncated,
    /// Another version of the program wrote it.
    #[error("the metadata has format {0}, and this version reads format {FORMAT}")]
    Format(u8),
    /// The bytes are damaged.
    #[error("the metadata's checksum doesn't match")]
    Checksum,
    /// The JSON doesn't have the expected fields.
    #[error("the metadata can't be read: {0}")]
    Json(String),
}

fn checksum(name: &str, json: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c_append(crc32c::crc32c(name.as_bytes()), &[0]), json)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metadata() -> TypeMetadata {
        let manifest = serde_json::from_str(
            r#"{"type":"cart","retention":{"events-behind-snapshot":10},
                "route":[{"method":"POST","path":"/carts/{id}/items","command":"add-item"}]}"#,
        )
        .expect("a manifest");
        let version = VersionMetadata {
            version: TypeVersion(3),
            component: ComponentHash([7; 32]),
            component_bytes: 43_000,
            deployed_at: TimestampMs(1_700_000_000_000),
            manifest,
        };
        TypeMetadata {
            current: Some(TypeVersion(3)),
            last: TypeVersion(4),
            subscription_controls: Default::default(),
            versions: vec![version],
        }
    }

    #[test]
    fn format_1_is_read() {
        let golden = include_bytes!("golden/type-metadata-1.bin");
        assert_eq!(TypeMetadata::decode("cart", golden), Ok(metadata()));
        assert_eq!(metadata().encode("cart"), golden);
    }

    #[test]
    fn every_flipped_bit_and_truncation_is_detected() {
        let bytes = metadata().encode("cart");
        assert!(TypeMetadata::decode("card", &bytes).is_err(), "the checksum covers the name");
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(TypeMetadata::decode("cart", &flipped).is_err(), "bit {bit}");
        }
        for size in 0..bytes.len() {
            assert!(TypeMetadata::decode("cart", &bytes[..size]).is_err(), "{size} bytes");
        }
    }

    fn deployment(component: u8) -> VersionMetadata {
        VersionMetadata {
            version: TypeVersion(0),
            component: ComponentHash([component; 32]),
            component_bytes: 1,
            deployed_at: TimestampMs(1),
            manifest: Manifest::new("cart".parse().expect("a type")),
        }
    }

    #[test]
    fn redeployed_component_is_not_a_new_version() {
        let metadata = TypeMetadata::default().with_deployment(deployment(1));
        let mut changed = deployment(1);
        changed.manifest.snapshot.every_events = 7;
        let metadata = metadata.with_deployment(changed);
        assert_eq!(metadata.current, Some(TypeVersion(1)));
        assert_eq!(metadata.current().expect("current").manifest.snapshot.every_events, 7);
        let metadata = metadata.with_deployment(deployment(2)).with_deployment(deployment(1));
        assert_eq!(metadata.current, Some(TypeVersion(3)), "an old component is a new version");
    }

    #[test]
    fn kept_versions_are_bounded_and_numbers_increase() {
        let mut metadata = TypeMetadata::default();
        for round in 0..200 {
            metadata = metadata.with_deployment(deployment(round));
        }
        assert_eq!(metadata.versions.len(), VERSIONS_MAX);
        assert_eq!(metadata.current, Some(TypeVersion(200)));
    }
}
