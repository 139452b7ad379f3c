//! The simulation of collections.
