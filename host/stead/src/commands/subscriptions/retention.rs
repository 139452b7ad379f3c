//! Warns of subscriptions that can miss events, because the retention of their source drops events.

use stead_api::DeployedType;
use stead_model::DeployedSubscription;

use crate::client_flags::Session;

/// Prints a warning for each selected subscription whose source drops events. The command has succeeded already, so
/// nothing is printed if the types can't be listed.
pub async fn warn(session: &Session, is_selected: impl Fn(&DeployedSubscription) -> bool) {
    let Ok(types) = session.deployed_types().await else { return };
    for DeployedSubscription { id, source, .. } in
        types.iter().flat_map(DeployedType::deployed_subscriptions).filter(is_selected)
    {
        let deployed = types.iter().find(|deployed| deployed.manifest.entity_type == source);
        if let Some(kept) =
            deployed.and_then(|deployed| deployed.manifest.retention.events_behind_snapshot)
        {
            session.screen.warning(format_args!(
                "{id} can miss events if it is more than {kept} events behind an entity: the retention of \
                 {source} drops older events"
            ));
        }
    }
}
