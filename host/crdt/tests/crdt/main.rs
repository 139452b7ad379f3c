//! Tests of the CRDTs through their public interface.
#![allow(clippy::indexing_slicing, reason = "a test has a fixed number of copies")]

mod copies;
mod duplicates;
mod limits;
mod merge_laws;
mod model;
