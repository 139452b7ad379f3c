//! The two promises: what a release has built or stored keeps working. `tests/released/write.sh` lets a release write the
//! fixtures, and `docs/internals/compatibility.md` describes them.

mod answers;
mod components;
mod release;
mod routes;
mod stored_data;
