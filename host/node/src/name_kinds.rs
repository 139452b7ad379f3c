//! Entity types, topics and collections share their names. A name keeps its kind, because its data outlives its versions.

use stead_model::{ComponentHash, Manifest, topic};

use crate::{component_store::ComponentStore, type_metadata::VersionMetadata};

/// Why a new version doesn't fit the earlier versions of its name.
pub(crate) fn find_conflict(
    earlier: &[VersionMetadata],
    component: ComponentHash,
    manifest: &Manifest,
) -> Option<String> {
    let (name, last) = (&manifest.entity_type, earlier.last()?);
    let mut kinds = [kind(last.component, &last.manifest), kind(component, manifest)];
    kinds.sort_unstable();
    let [one, other] = kinds;
    if one != other {
        return Some(format!(
            "{one} and {other} can't both have the name {name}; choose another name"
        ));
    }
    let settings = manifest.collection.as_ref()?;
    let mut others = earlier.iter().filter_map(|version| version.manifest.collection.as_ref());
    let lost = others.find_map(|earlier| settings.lost_kind(earlier))?;
    Some(format!(
        "the kinds in the collection {name} can't change, and {lost}; keep that, or choose another name"
    ))
}

fn kind(component: ComponentHash, manifest: &Manifest) -> &'static str {
    match manifest.collection {
        Some(_) => "a collection",
        None if component == ComponentStore::hash(topic::COMPONENT) => "a topic",
        None => "an entity type",
    }
}
