//! One cluster over several regions.

mod isolated_clients;
mod local_copy;
mod loss;
mod placement;
mod stead_up;
