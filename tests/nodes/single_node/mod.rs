//! One node.

mod command_line;
mod crash;
mod dead_letters;
mod deferred_commands;
mod deployment_validation;
mod dev_mode;
mod disk_corruption;
mod disk_full;
mod event_retention;
mod event_stream;
mod faulty_guest;
mod fixture;
mod http_api;
mod http_requests;
mod languages;
mod new_project;
mod restart;
mod samples;
mod senders;
mod subscriptions;
mod test_service;
mod timers;
mod traces;
mod versions;
mod webhooks;
mod workflows;
