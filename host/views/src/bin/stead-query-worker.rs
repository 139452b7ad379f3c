//! The query process for the tests of this crate. A node starts its own binary with a hidden subcommand instead.

fn main() -> std::process::ExitCode {
    stead_views::query_worker_main()
}
