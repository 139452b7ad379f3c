//! The planner in a simulated cluster that carries out its plans.

#![expect(clippy::indexing_slicing, reason = "a test that panics has failed")]

mod domains;
mod faults;
mod harness;
mod invalid_plans;
mod movement;
mod regions;
