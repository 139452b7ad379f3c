//! One cluster over several regions.

mod isolated_clients;
mod loss;
mod placement;
mod stead_up;
