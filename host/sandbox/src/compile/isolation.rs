//! Denies the compiler process access to files, TCP and other processes, with Landlock.

use landlock::{
    ABI, Access as _, AccessFs, AccessNet, Ruleset, RulesetAttr as _, RulesetError, RulesetStatus,
    Scope,
};

/// Restricts this thread and the threads that it starts. Linux restricts files since 5.13, TCP since 6.7 and signals since
/// 6.12. On an older kernel, the rest remains allowed.
pub(super) fn isolate() -> Result<RulesetStatus, RulesetError> {
    let abi = ABI::V6;
    let ruleset = Ruleset::default()
        .handle_access(AccessFs::from_all(abi))?
        .handle_access(AccessNet::from_all(abi))?
        .scope(Scope::from_all(abi))?;
    Ok(ruleset.create()?.restrict_self()?.ruleset)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn isolated_thread_opens_no_file() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("journal");
        std::fs::write(&path, "events").expect("written");
        let thread = std::thread::spawn(move || {
            let is_supported = isolate().expect("isolated") != RulesetStatus::NotEnforced;
            println!("the kernel supports Landlock: {is_supported}");
            assert_eq!(
                [std::fs::read(&path).is_err(), std::fs::write(&path, "").is_err()],
                [is_supported; 2]
            );
        });
        thread.join().expect("no access");
    }
}
