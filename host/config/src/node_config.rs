//! The typed configuration of a node.

use stead_model::{GuestLimits, PartitionCount, RequestLimits};

use crate::{
    duration,
    sections::{
        AdminSection, ChaosSection, ClusterSection, CollectionsSection, EgressSection,
        EntitiesSection, GuestsSection, IngressSection, JournalSection, LogSection, MemorySection,
        MonitoringSection, NodeSection, RequestsSection, StandbySection,
    },
    settings::Settings,
};

/// All sections that a node reads.
#[derive(Debug, Clone, PartialEq)]
#[expect(missing_docs, reason = "each field is the section of the same name")]
pub struct NodeConfig {
    pub node: NodeSection,
    pub ingress: IngressSection,
    pub admin: AdminSection,
    pub monitoring: MonitoringSection,
    pub cluster: ClusterSection,
    pub standby: StandbySection,
    pub requests: RequestsSection,
    pub guests: GuestsSection,
    pub entities: EntitiesSection,
    pub egress: EgressSection,
    pub collections: CollectionsSection,
    pub memory: MemorySection,
    pub journal: JournalSection,
    pub chaos: ChaosSection,
    pub log: LogSection,
}

impl NodeConfig {
    /// Takes it from settings.
    pub fn from_settings(settings: &Settings) -> Self {
        Self {
            node: settings.section(),
            ingress: settings.section(),
            admin: settings.section(),
            monitoring: settings.section(),
            cluster: settings.section(),
            standby: settings.section(),
            requests: settings.section(),
            guests: settings.section(),
            entities: settings.section(),
            egress: settings.section(),
            collections: settings.section(),
            memory: settings.section(),
            journal: settings.section(),
            chaos: settings.section(),
            log: settings.section(),
        }
    }

    /// The number of partitions.
    pub fn partitions(&self) -> PartitionCount {
        PartitionCount::new(self.node.partitions).expect("the setting has the same bounds")
    }

    /// The number of threads that run entity code.
    pub fn worker_threads(&self) -> usize {
        match self.node.worker_threads {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            count => usize::try_from(count).unwrap_or(usize::MAX),
        }
    }

    /// Limits of one call into entity code.
    pub fn guest_limits(&self) -> GuestLimits {
        GuestLimits {
            call_ms_max: duration::as_ms(self.guests.call_timeout),
            replay_ms_max: duration::as_ms(self.guests.replay_timeout),
            instance_memory_bytes_max: self.guests.instance_memory_max.as_usize(),
            entity_memory_bytes_max: self.guests.entity_memory_max.as_usize(),
            stack_bytes_max: self.guests.stack_size_max.as_usize(),
            outcome_events_max: usize::try_from(self.guests.outcome_events_max)
                .unwrap_or(usize::MAX),
            outcome_bytes_max: self.guests.outcome_size_max.as_usize(),
            reply_bytes_max: self.guests.reply_size_max.as_usize(),
            snapshot_bytes_max: self.guests.snapshot_size_max.as_usize(),
            log_line_bytes_max: self.guests.log_line_size_max.as_usize(),
            log_lines_max: self.guests.log_lines_max,
        }
    }

    /// Limits of commands and queries.
    pub fn request_limits(&self) -> RequestLimits {
        let deadline_ms_max = duration::as_ms(self.requests.deadline_max);
        // A command is retried under the same request id until its deadline.
        let at_least = |retention| duration::as_ms(retention).max(deadline_ms_max);
        RequestLimits {
            body_bytes_max: self.requests.body_size_max.as_usize(),
            deadline_ms_max,
            caller_key_retention_ms: at_least(self.requests.caller_key_retention),
            generated_id_retention_ms: at_least(self.requests.generated_id_retention),
            producers_max: self.requests.producers_max as usize,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_settings_match_model_defaults() {
        let config = NodeConfig::from_settings(&Settings::defaults());
        assert_eq!(config.guest_limits(), GuestLimits::default());
        assert_eq!(config.request_limits(), RequestLimits::default());
        assert_eq!(config.partitions(), PartitionCount::default());
    }
}
